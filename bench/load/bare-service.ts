import { RevocationServiceService, SessionServiceService } from "@coatcheck/proto";
import { Client, credentials } from "@grpc/grpc-js";

/** The methods of the bare server. The first two are the authority's, so one client calls both. */
export const PATHS = {
  watch: RevocationServiceService.watchRevocations.path,
  revoke: SessionServiceService.revokeSession.path,
  echo: "/bare.Stream/Echo",
};

/** Stands in for encoding and decoding. */
export function asItIs(bytes: Buffer): Buffer {
  return bytes;
}

/** Makes a client with a connection of its own. */
export function connect(address: string): Client {
  return new Client(address, credentials.createInsecure(), {
    "grpc.use_local_subchannel_pool": 1,
    "grpc.enable_retries": 0,
    "grpc.enable_http_proxy": 0,
  });
}
