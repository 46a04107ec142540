/** The view and its parameters. They are kept in the URL's fragment, which no request carries. */
export interface Route {
  readonly view: string;
  readonly params: Readonly<Partial<Record<string, string>>>;
}

export function readRoute(): Route {
  const [, view = "users", query = ""] = /^#\/(\w+)(?:\?(.*))?$/.exec(location.hash) ?? [];
  return { view, params: Object.fromEntries(new URLSearchParams(query)) };
}

export function linkTo(view: string, params: Readonly<Record<string, string>>): string {
  return `#/${view}?${new URLSearchParams(params).toString()}`;
}
