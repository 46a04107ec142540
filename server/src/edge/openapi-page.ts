import { parse, stringify } from "yaml";

/*
 * Renders the OpenAPI document as one page without scripts, so that it works without access to a
 * CDN.
 */

interface Described {
  readonly description: string;
}

interface Operation extends Described {
  readonly parameters?: readonly (Described & { readonly name: string; readonly in: string })[];
  readonly requestBody?: Message;
  readonly responses: Readonly<Record<string, Message>>;
}

interface Message extends Described {
  readonly headers?: Readonly<Record<string, Described>>;
  readonly content?: Readonly<Record<string, { readonly example: unknown }>>;
}

interface OpenApiDocument {
  readonly info: Described & { readonly title: string };
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: unknown };
}

const STYLE = `:root { color-scheme: light dark }
body { font: 1rem/1.5 system-ui, sans-serif; max-width: 50rem; margin: auto; padding: 1rem }
h2 { border-top: 1px solid #8886; padding-top: 1rem; font: bold 1.15rem monospace }
dt { font: bold 1em monospace; margin-top: .5rem } dd { margin-left: 1.5rem }
pre { background: #8882; padding: .5rem; margin: .25rem 0; white-space: pre-wrap; overflow-wrap: anywhere }`;

/** Turns the text of `openapi.yaml` into HTML. */
export function renderOpenApi(text: string): string {
  const { info, paths, components } = parse(text, { maxAliasCount: -1 }) as OpenApiDocument;
  const operations = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(
      ([method, item]) => tag("h2", `${method.toUpperCase()} ${path}`) + renderOperation(item),
    ),
  );
  return [
    '<!doctype html><html lang="en"><meta name="viewport" content="width=device-width">',
    tag("title", info.title) +
      tag("style", STYLE) +
      tag("h1", info.title) +
      tag("p", info.description),
    '<p>Download the OpenAPI specification: <a href="openapi.yaml">openapi.yaml</a></p>',
    ...operations,
    tag("h2", "Schemas") +
      tag("pre", stringify(components.schemas, { aliasDuplicateObjects: false })),
  ].join("\n");
}

function renderOperation({
  description,
  parameters = [],
  requestBody,
  responses,
}: Operation): string {
  const inputs = parameters.map((item): [string, Message] => [`${item.name} (${item.in})`, item]);
  if (requestBody !== undefined) inputs.push(["body", requestBody]);
  return tag("p", description) + renderList([...inputs, ...Object.entries(responses)]);
}

function renderList(messages: readonly (readonly [string, Message])[]): string {
  const items = messages.map(([name, { description, headers = {}, content = {} }]) => {
    const examples = Object.values(content).map(({ example }) =>
      tag("pre", JSON.stringify(example)),
    );
    return `${tag("dt", name)}<dd>${tag("span", description)}${examples.join("")}${renderList(Object.entries(headers))}</dd>`;
  });
  return items.length === 0 ? "" : `<dl>${items.join("")}</dl>`;
}

function tag(name: string, text: string): string {
  return `<${name}>${text.replaceAll("&", "&amp;").replaceAll("<", "&lt;")}</${name}>`;
}
