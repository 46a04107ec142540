import { get } from "node:http";

interface Series {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

interface ScrapeResponse {
  readonly status: number;
  readonly contentType: string;
  readonly text: string;
}

export async function scrape(address: string, path = "/metrics"): Promise<ScrapeResponse> {
  return await new Promise<ScrapeResponse>((resolve, reject) => {
    get(`http://${address}${path}`, (response) => {
      let text = "";
      response.setEncoding("utf8").on("data", (chunk: string) => {
        text += chunk;
      });
      response.on("end", () => {
        resolve({
          status: response.statusCode ?? 0,
          contentType: response.headers["content-type"] ?? "",
          text,
        });
      });
    }).on("error", reject);
  });
}

/** Parses the Prometheus text format. Throws for a malformed line. */
export function parseSeries(text: string): Series[] {
  return text
    .split("\n")
    .filter((line) => line !== "" && !line.startsWith("#"))
    .map((line) => {
      const match = /^([a-zA-Z_:][a-zA-Z0-9_:]*)(?:\{(.*)\})? (\S+)$/.exec(line);
      if (match === null) throw new Error(`Cannot read a line of a scrape: ${line}`);
      const [, name = "", labels = "", value = ""] = match;
      const pairs = [...labels.matchAll(/([a-zA-Z_][a-zA-Z0-9_]*)="((?:[^"\\]|\\.)*)"/g)];
      return {
        name,
        labels: Object.fromEntries(pairs.map(([, label = "", text = ""]) => [label, text])),
        value: value === "+Inf" ? Infinity : Number(value),
      };
    });
}

/** The names and kinds that a scrape declares. */
export function declaredMetrics(text: string): Map<string, string> {
  return new Map(
    [...text.matchAll(/^# TYPE (\S+) (\S+)$/gm)].map(([, name = "", kind = ""]) => [name, kind]),
  );
}

/** Returns the value of the matching series, if there is one. Throws if several match. */
export function metricValue(
  text: string,
  name: string,
  labels: Readonly<Record<string, string>> = {},
): number | undefined {
  const found = parseSeries(text).filter(
    (series) =>
      series.name === name &&
      Object.entries(labels).every(([label, value]) => series.labels[label] === value),
  );
  if (found.length > 1) throw new Error(`Cannot tell which ${name} is meant: ${found.length} are`);
  return found[0]?.value;
}
