import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

import { BinaryReader } from "@bufbuild/protobuf/wire";
import type { Server } from "@grpc/grpc-js";
import { ReflectionService } from "@grpc/reflection";

import { HEALTH_DESCRIPTORS } from "./health-descriptor.js";

/*
 * Serves gRPC reflection, for tools such as grpcurl. @grpc/reflection expects a package from
 * proto-loader, but proto-loader drops imports, proto3 `optional` and file names, so Go clients
 * reject the result. The library reads only the encoded file descriptors, so it is given the ones
 * that `buf` generated. The health descriptor is added so that `grpcurl …
 * grpc.health.v1.Health/Check` works.
 */

const FILE_FIELD = 1;

/** Registers reflection for the Coatcheck services and the health service. */
export function addReflection(server: Server): void {
  new ReflectionService({
    files: {
      format: "Protocol Buffer 3 EnumDescriptorProto",
      type: {},
      fileDescriptorProtos: [contractDescriptors(), HEALTH_DESCRIPTORS].flatMap(filesOf),
    },
  }).addToServer(server);
}

function contractDescriptors(): Buffer {
  const path = createRequire(import.meta.url).resolve("@coatcheck/proto/descriptors.binpb");
  return readFileSync(path);
}

/** Returns the files of a FileDescriptorSet, each still encoded. */
function filesOf(descriptorSet: Buffer): Buffer[] {
  const reader = new BinaryReader(descriptorSet);
  const files: Buffer[] = [];
  while (reader.pos < reader.len) {
    const [field, wireType] = reader.tag();
    if (field === FILE_FIELD) {
      files.push(Buffer.from(reader.bytes()));
    } else {
      reader.skip(wireType);
    }
  }
  return files;
}
