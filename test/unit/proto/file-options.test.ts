// File options such as java_package and csharp_namespace decide the names in generated code, so
// adding one breaks every program in that language. The releases had no file options.

import { readFileSync } from "node:fs";

import { fromBinary, toJson } from "@bufbuild/protobuf";
import { FileDescriptorSetSchema, FileOptionsSchema } from "@bufbuild/protobuf/wkt";
import { expect, it } from "vitest";

const DESCRIPTORS = readFileSync(new URL("../../../proto/descriptors.binpb", import.meta.url));

it("all files of the contract have one Go package and no option for another language", () => {
  const options = fromBinary(FileDescriptorSetSchema, DESCRIPTORS)
    .file.filter(({ name }) => name.startsWith("coatcheck/"))
    .map((file) => file.options && toJson(FileOptionsSchema, file.options));

  expect(options[0]).toEqual({ goPackage: expect.stringMatching(/^coatcheck\/v1\b/) as string });
  expect(options).toEqual(options.map(() => options[0]));
});
