import { render } from "preact";

import { App } from "./app.js";
import { rescueLostFocus } from "./focus.js";
import { redeemLaunchSecret } from "./request.js";
import { readRoute } from "./route.js";

function show(): void {
  redeemLaunchSecret().then(() => {
    render(<App route={readRoute()} />, document.getElementById("app") ?? document.body);
  }, reportError);
}

// A new launch link for the same port also changes only the fragment.
addEventListener("hashchange", show);
rescueLostFocus();
show();
