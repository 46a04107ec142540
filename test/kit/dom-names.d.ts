// The types of Playwright and Hono need these names. The whole DOM library would change `fetch`.
declare global {
  interface Node {
    readonly nodeName: string;
  }
  interface HTMLElement {
    readonly tagName: string;
  }
  interface SVGElement {
    readonly tagName: string;
  }
  interface HTMLElementTagNameMap {
    main: HTMLElement;
  }
  interface CloseEvent {
    readonly code: number;
  }
}

export {};
