import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

import { BinaryReader } from "@bufbuild/protobuf/wire";
import { type handleBidiStreamingCall, type Server, status } from "@grpc/grpc-js";
import { ReflectionService } from "@grpc/reflection";

/**
 * The encoded FileDescriptorSet of `grpc/health/v1/health.proto`, generated with `buf build
 * --as-file-descriptor-set --exclude-source-info` from the file in grpc-health-check. That
 * package's own descriptor is not used because it comes from proto-loader, which misnames the map
 * entry type in HealthListResponse, so Go clients reject the whole file.
 */
const HEALTH_DESCRIPTORS = Buffer.from(
  [
    "CtMGChZoZWFsdGgvdjEvaGVhbHRoLnByb3RvEg5ncnBjLmhlYWx0aC52MSITChFIZWFsdGhMaXN0UmVxdWVzdCLE",
    "AQoSSGVhbHRoTGlzdFJlc3BvbnNlEkwKCHN0YXR1c2VzGAEgAygLMjAuZ3JwYy5oZWFsdGgudjEuSGVhbHRoTGlz",
    "dFJlc3BvbnNlLlN0YXR1c2VzRW50cnlSCHN0YXR1c2VzGmAKDVN0YXR1c2VzRW50cnkSEAoDa2V5GAEgASgJUgNr",
    "ZXkSOQoFdmFsdWUYAiABKAsyIy5ncnBjLmhlYWx0aC52MS5IZWFsdGhDaGVja1Jlc3BvbnNlUgV2YWx1ZToCOAEi",
    "LgoSSGVhbHRoQ2hlY2tSZXF1ZXN0EhgKB3NlcnZpY2UYASABKAlSB3NlcnZpY2UisQEKE0hlYWx0aENoZWNrUmVz",
    "cG9uc2USSQoGc3RhdHVzGAEgASgOMjEuZ3JwYy5oZWFsdGgudjEuSGVhbHRoQ2hlY2tSZXNwb25zZS5TZXJ2aW5n",
    "U3RhdHVzUgZzdGF0dXMiTwoNU2VydmluZ1N0YXR1cxILCgdVTktOT1dOEAASCwoHU0VSVklORxABEg8KC05PVF9T",
    "RVJWSU5HEAISEwoPU0VSVklDRV9VTktOT1dOEAMy/QEKBkhlYWx0aBJQCgVDaGVjaxIiLmdycGMuaGVhbHRoLnYx",
    "LkhlYWx0aENoZWNrUmVxdWVzdBojLmdycGMuaGVhbHRoLnYxLkhlYWx0aENoZWNrUmVzcG9uc2USUgoFV2F0Y2gS",
    "Ii5ncnBjLmhlYWx0aC52MS5IZWFsdGhDaGVja1JlcXVlc3QaIy5ncnBjLmhlYWx0aC52MS5IZWFsdGhDaGVja1Jl",
    "c3BvbnNlMAESTQoETGlzdBIhLmdycGMuaGVhbHRoLnYxLkhlYWx0aExpc3RSZXF1ZXN0GiIuZ3JwYy5oZWFsdGgu",
    "djEuSGVhbHRoTGlzdFJlc3BvbnNlQmEKEWlvLmdycGMuaGVhbHRoLnYxQgtIZWFsdGhQcm90b1ABWixnb29nbGUu",
    "Z29sYW5nLm9yZy9ncnBjL2hlYWx0aC9ncnBjX2hlYWx0aF92MaoCDkdycGMuSGVhbHRoLlYxYgZwcm90bzM=",
  ].join(""),
  "base64",
);

/*
 * Serves gRPC reflection, for tools such as grpcurl. @grpc/reflection expects a package from
 * proto-loader, but proto-loader drops imports, proto3 `optional` and file names, so Go clients
 * reject the result. The library reads only the encoded file descriptors, so it is given the ones
 * that `buf` generated. The health descriptor is added so that `grpcurl …
 * grpc.health.v1.Health/Check` works.
 */

const FILE_FIELD = 1;

/** Registers reflection for the Coatcheck services and the health service. */
export function addReflection(server: Server, isOn: () => boolean): void {
  new ReflectionService({
    files: {
      format: "Protocol Buffer 3 EnumDescriptorProto",
      type: {},
      fileDescriptorProtos: [contractDescriptors(), HEALTH_DESCRIPTORS].flatMap(filesOf),
    },
  }).addToServer({
    addService: (service, handlers) => {
      const serve = handlers["ServerReflectionInfo"] as handleBidiStreamingCall<unknown, unknown>;
      const guarded: typeof serve = (call) => {
        if (isOn()) serve(call);
        else call.emit("error", { code: status.UNIMPLEMENTED, details: "Reflection is off" });
      };
      server.addService(service, { ServerReflectionInfo: guarded });
    },
  });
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
