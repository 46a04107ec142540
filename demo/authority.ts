import { endWithParent } from "../test/kit/process/end-with-parent.ts";

// Runs the authority as `npm start` does, but exits with the demo, even if the demo is killed.

endWithParent();
await import("#server/main.ts");
