import { once } from "node:events";

import { type Command, Option } from "commander";

import type { ListenAddress } from "../../base/address.ts";
import { queueConsole } from "../../telemetry/output.ts";
import type { TlsFiles } from "../../transport/certificate-files.ts";
import type { ConnectionOptions } from "../common/credentials.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { listenArgument, untilStopped } from "../common/long-running.ts";

interface EdgeFlags {
  readonly http: ListenAddress;
  readonly grpc?: ListenAddress;
  readonly metrics?: ListenAddress;
  readonly health?: ListenAddress;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsClientCa?: string;
  readonly dangerousPlaintext?: boolean;
  readonly check?: boolean;
}

export function addEdgeCommand(program: Command, authority: () => ConnectionOptions): void {
  program
    .command("edge")
    .argument("<file>", "YAML file with the edge's tenant and rules")
    .addOption(
      new Option("--http <address>", "port or host:port for the forward-auth and JSON endpoints")
        .argParser(listenArgument)
        .default(listenArgument("7480"), "7480"),
    )
    .option(
      "--grpc <address>",
      "port or host:port for Envoy's ext_authz gRPC service; off by default",
      listenArgument,
    )
    .option(
      "--metrics <address>",
      "port or host:port for Prometheus metrics; off by default",
      listenArgument,
    )
    .option(
      "--health <address>",
      "port or host:port that serves only /livez and /readyz, always as plain HTTP; off by default",
      listenArgument,
    )
    .option("--tls-cert <file>", "certificate (PEM) for TLS on --http and --grpc")
    .option("--tls-key <file>", "private key for --tls-cert")
    .option(
      "--tls-client-ca <file>",
      "CA certificates (PEM) for verifying the proxy; every client must then present a certificate",
    )
    .option(
      "--dangerous-plaintext",
      "allow non-loopback addresses without --tls-client-ca, although the edge then does not authenticate the proxy",
    )
    .option("--check", "validate the YAML file and exit")
    .action(async (file: string, flags: EdgeFlags) => {
      await run(file, flags, authority());
    });
}

async function run(
  configurationPath: string,
  flags: EdgeFlags,
  connection: ConnectionOptions,
): Promise<void> {
  const { dangerousPlaintext, check = false, http, grpc, metrics, health } = flags;
  const listen = check ? {} : { http, grpc, metrics, health };
  const tls = tlsFilesOf(flags);
  const { sdkOptions } = await import("../common/credentials.ts");
  const authority = sdkOptions(connection);
  const { ConfigurationFileError } = await import("../../configuration/read-file.ts");
  const { CertificateError } = await import("../../transport/certificate-files.ts");
  const { ListenError, startEdge } = await import("../../edge/edge.ts");
  const { createProcessLog, stopOnUncaught } = await import("../../telemetry/logging.ts");
  queueConsole();
  const log = createProcessLog("info");
  const edge = await startEdge({
    configurationPath,
    authority,
    listen,
    tls,
    dangerousPlaintext,
    log,
  }).catch((error: unknown) => {
    const isUsageError =
      error instanceof ConfigurationFileError ||
      error instanceof CertificateError ||
      error instanceof ListenError;
    throw isUsageError ? new CommandError(EXIT.usage, error.message) : error;
  });
  if (check) {
    await edge.close();
    console.log(`${configurationPath} is valid`);
    return;
  }
  stopOnUncaught(log, () => process.exit(EXIT.failed));
  process.on("SIGHUP", edge.reload.bind(edge));
  await untilStopped(async (stop) => {
    const addresses = Object.entries(edge.addresses).map((pair) => pair.join(" "));
    console.log(
      `The edge for the authority at ${connection.target} listens: ${addresses.join(", ")}`,
    );
    await once(stop, "abort");
  });
  await edge.close();
}

function tlsFilesOf({ tlsCert, tlsKey, tlsClientCa }: EdgeFlags): TlsFiles | undefined {
  if ((tlsCert ?? tlsKey ?? tlsClientCa) === undefined) return undefined;
  if (tlsCert === undefined || tlsKey === undefined) {
    throw new CommandError(EXIT.usage, "To serve TLS, pass both --tls-cert and --tls-key.");
  }
  return { certPath: tlsCert, keyPath: tlsKey, clientCaPath: tlsClientCa };
}
