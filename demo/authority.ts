import { endWithParent } from "../test/kit/process/end-with-parent.js";

/*
 * The authority of `npm start`, as a process of the demo: it ends when the demo does, even if
 * the demo was killed and could not end it.
 */

endWithParent();
await import("#server/main.js");
