import { RevocationServiceService, SessionServiceService } from "@coatcheck/proto";
import { Client, credentials } from "@grpc/grpc-js";

/** The methods of the baseline server. The first two match the authority's, to share client code. */
export const PATHS = {
  watch: RevocationServiceService.watchRevocations.path,
  revoke: SessionServiceService.revokeSession.path,
  echo: "/bare.Stream/Echo",
};

/** A gRPC serializer and deserializer that does no work. */
export function passThrough(bytes: Buffer): Buffer {
  return bytes;
}

/** Creates a client with its own connection. */
export function connect(address: string): Client {
  return new Client(address, credentials.createInsecure(), {
    "grpc.use_local_subchannel_pool": 1,
    "grpc.enable_retries": 0,
    "grpc.enable_http_proxy": 0,
  });
}
