import { Client, credentials, Metadata, status } from "@grpc/grpc-js";

/** Makes unary calls with an empty message and this metadata. Returns their distinct statuses. */
export async function statusesOf(
  address: string,
  headers: Readonly<Record<string, string>>,
  calls = 1,
): Promise<string[]> {
  const client = new Client(address, credentials.createInsecure());
  const metadata = Metadata.fromHttp2Headers(headers);
  const statuses = new Set<string>();
  for (let call = 0; call < calls; call++) {
    const code = await new Promise<status>((resolve) => {
      const options = { deadline: Date.now() + 30_000 };
      client.makeUnaryRequest(METHOD, same, same, Buffer.alloc(0), metadata, options, (error) => {
        resolve(error?.code ?? status.OK);
      });
    });
    statuses.add(status[code]);
  }
  client.close();
  return [...statuses].sort();
}

export const METHOD = "/shop.billing.v1.BillingService/ListInvoices";

export function same(message: Buffer): Buffer {
  return message;
}
