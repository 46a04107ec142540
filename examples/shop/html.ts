/** Markup that is safe to send. */
export interface Html {
  readonly markup: string;
}

type Value = string | number | false | Html | Html[];

/** A template tag that escapes every interpolated string. Always quote attribute values. */
export function html(parts: TemplateStringsArray, ...values: Value[]): Html {
  return { markup: String.raw({ raw: parts }, ...values.map(render)) };
}

function render(value: Value): string {
  if (value === false) return "";
  if (Array.isArray(value)) return value.map(render).join("");
  if (typeof value === "object") return value.markup;
  return String(value).replaceAll(/[&<>"']/g, (sign) => `&#${sign.charCodeAt(0)};`);
}
