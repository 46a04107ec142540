/** Focuses an element that is no control, so that Tab continues from there. */
export function moveFocus(to: HTMLElement | null | undefined): void {
  if (!to) return;
  to.tabIndex = -1;
  to.focus({ preventScroll: true });
}

/** Scrolls an element into view. As a `ref`, it does so when the element appears. */
export function reveal(element: Element | null): void {
  element?.scrollIntoView({ block: "nearest" });
}

/**
 * If a refresh or a link removes the focused element, focuses its section or else the heading. A
 * neighbouring control must not get the focus, because Enter would then act on another session.
 */
export function rescueLostFocus(): void {
  let focused: Element | null = null;
  let section: HTMLElement | null | undefined;
  addEventListener("focusin", () => {
    focused = document.activeElement;
    section = focused?.closest("section");
  });
  new MutationObserver(() => {
    if (focused?.isConnected !== false || document.activeElement !== document.body) return;
    moveFocus(section?.isConnected === true ? section : document.querySelector("h1"));
  }).observe(document.body, { childList: true, subtree: true });
}
