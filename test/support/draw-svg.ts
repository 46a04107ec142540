/** Vega and Vega-Lite, as far as they are used. Their own declarations need the types of a browser. */
type Libraries = [
  {
    parse: (spec: object) => object;
    View: new (runtime: object, options: object) => { toSVG(): Promise<string> };
  },
  { compile: (spec: object) => { spec: object } },
];

/** Draws a specification of Vega-Lite. */
export async function drawSvg(spec: object): Promise<string> {
  const loading = ["vega", "vega-lite"].map((name): Promise<unknown> => import(name));
  const [{ parse, View }, { compile }] = (await Promise.all(loading)) as Libraries;
  return await new View(parse(compile(spec).spec), { renderer: "none" }).toSVG();
}
