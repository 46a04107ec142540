// Holds the shared Redis as a test run does, and releases it on any IPC message.

import { acquireRedis } from "./acquire.ts";

const [redis] = await Promise.all([
  acquireRedis(),
  new Promise((resolve) => process.once("message", resolve)),
]);
await redis.release();
process.exit();
