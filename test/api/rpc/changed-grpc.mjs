// Loaded with `--import`, this turns grpc-js into another version: it replaces one string with
// another in all of the library's files. GRPC_CHANGE has the two strings, as a JSON array.

import Module from "node:module";
import process from "node:process";

const [before, after] = JSON.parse(process.env.GRPC_CHANGE);
const compile = Module.prototype._compile;

Module.prototype._compile = function (source, path, ...rest) {
  const changed = path.includes("grpc-js") ? source.replaceAll(before, after) : source;
  return compile.call(this, changed, path, ...rest);
};
