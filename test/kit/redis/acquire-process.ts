// Holds the shared Redis as a test run does, and releases it on any IPC message.

import { once } from "node:events";

import { acquireRedis } from "./acquire.js";

const [redis] = await Promise.all([acquireRedis(), once(process, "message")]);
await redis.release();
process.exit();
