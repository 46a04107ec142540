import type { Revision } from "../base/revision.js";
import {
  flag,
  methods,
  name,
  narrowing,
  presented,
  signal,
  texts,
  whole,
  within,
} from "../options/kinds.js";
import { nested, type Shape } from "../options/read-options.js";
import type { PresentedBinding, Requirements, ValidateOptions } from "./validate-options.js";

/** The upper limit of `maxStaleOnErrorMs` (S-22). */
const STALE_MAX_MS = 30_000;
const AUDIENCE_MAX = 1_024;

const BINDING: Shape<PresentedBinding> = {
  ipAddress: presented,
  userAgent: presented,
  deviceId: presented,
};

/** The validators for `Requirements`. */
export const REQUIREMENTS: Shape<Requirements> = {
  minAal: narrowing(whole(0, 3)),
  maxAuthAgeMs: narrowing(within(0, Number.MAX_SAFE_INTEGER, "ms")),
  requiredAmr: narrowing(methods),
};

const REVISION: Shape<Revision> = {
  partition: whole(0, 15),
  generation: whole(0, Number.MAX_SAFE_INTEGER),
  sequence: whole(0, Number.MAX_SAFE_INTEGER),
};

/** The validators for the options of `validate` and `peek`. */
export const VALIDATE: Shape<ValidateOptions> = {
  tenantId: narrowing(name),
  audienceClientIds: narrowing(texts(1, AUDIENCE_MAX)),
  binding: nested(BINDING),
  requirements: nested(REQUIREMENTS),
  touch: flag,
  minRevision: nested(REVISION),
  versionHint: whole(0, Number.MAX_SAFE_INTEGER),
  maxStaleOnErrorMs: within(0, STALE_MAX_MS, "ms"),
  signal,
};
