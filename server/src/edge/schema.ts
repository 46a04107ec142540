import { z } from "zod";

import { duration, name, tenantId, wholeNumber } from "../configuration/fields.ts";

/* The schema of the edge's YAML file. `docs/reference/edge.md` lists each key. */

const DAY_MS = 86_400_000;
const text = z
  .string()
  .regex(/^.{1,1024}$/, { error: "a string of 1 to 1024 characters on one line" });

function textList(lengthMax: number): z.ZodArray<z.ZodString> {
  return z.array(text).min(1).max(lengthMax);
}

const headerName = z
  .string()
  .regex(/^[\da-z-]{1,64}$/i, { error: "one header name of 1 to 64 letters, digits or hyphens" })
  .transform((value) => value.toLowerCase());

const loginUrl = z
  .string()
  .refine(
    (url) =>
      /^(?:https?:\/\/[^/]|\/(?!\/))[!-~]{0,1000}$/.test(url) &&
      !/[#\\]/.test(url) &&
      URL.canParse(url, "http://localhost"),
    {
      error:
        "a path such as /login or an http(s) URL, in at most 1000 printable ASCII characters without # or \\",
    },
  );

const requirements = {
  min_aal: wholeNumber({ min: 1, max: 3 }).optional(),
  max_auth_age: duration({ min: 1_000, max: 400 * DAY_MS }).optional(),
  required_amr: textList(16).optional(),
  clients: textList(1_024).optional(),
};

const rule = z
  .strictObject({
    session: z.enum(["user", "any", "optional"]).default("user"),
    ...requirements,
    tenant: tenantId().optional(),
    attributes: textList(16).default([]),
    audience: text.optional(),
    csrf: z.boolean().default(true),
    passive: z.boolean().default(false),
    strip_token: z.boolean().optional(),
    refuse_delegation: z.boolean().optional(),
    accept_delegation: z.boolean().default(false),
    max_stale_on_error: duration({ min: 1_000, max: 300_000, zero: "off" }).default(0),
  })
  // An assertion would let a delegation token's holder reach services outside the token's audience.
  .refine(
    (value) =>
      !value.accept_delegation ||
      (value.strip_token ?? value.refuse_delegation ?? value.audience) === undefined,
    {
      error:
        "a rule without strip_token, refuse_delegation and audience, because it has accept_delegation",
    },
  )
  .refine(
    (value) =>
      value.max_stale_on_error === 0 ||
      (value.min_aal ?? value.max_auth_age ?? value.required_amr ?? value.audience) === undefined,
    {
      error:
        "a rule without min_aal, max_auth_age, required_amr and audience, because it has max_stale_on_error",
    },
  )
  .refine(
    (value) =>
      value.session !== "optional" || !Object.keys(requirements).some((key) => key in value),
    {
      error:
        "a rule without min_aal, max_auth_age, required_amr and clients, because it has session: optional",
    },
  );

/** Validates the edge's YAML file and fills in the defaults. */
export const edgeSchema = z.strictObject({
  tenant: tenantId(),
  rules: z.record(name(), rule),
  cookie: z
    .strictObject({
      name: text.optional(),
      domain: text.optional(),
      partitioned: z.boolean().default(false),
      secure: z.boolean().default(true),
      same_site: z.enum(["lax", "strict", "none"]).default("lax"),
      persistent: z.boolean().default(true),
      recovery_path: text.optional(),
      rotate_every: duration({ min: 60_000, max: 400 * DAY_MS }).optional(),
    })
    .prefault({}),
  csrf: z
    .strictObject({
      trusted_origins: textList(256).default([]),
      secret_files: textList(4).optional(),
    })
    .prefault({}),
  express_session: z
    .strictObject({
      secret_files: textList(16),
      name: text.default("connect.sid"),
      domain: text.optional(),
      always_https: z.boolean().default(false),
    })
    .optional(),
  assertions: z.strictObject({ issuer: text, key_files: textList(8) }).optional(),
  proxy: z
    .strictObject({
      method_header: headerName.default("x-forwarded-method"),
      url_header: headerName.optional(),
      address_header: headerName.optional(),
      default_rule: name().optional(),
    })
    .prefault({}),
  cors: z.boolean().default(false),
  login: z
    .strictObject({ url: loginUrl, return_parameter: name().default("return_to") })
    .optional(),
  strip_token: z.boolean().default(false),
  refuse_delegation: z.boolean().default(true),
  cache_entries_max: wholeNumber({ min: 0, max: 10_000_000 }).optional(),
  subset_size: wholeNumber({ min: 1, max: 1_000 }).optional(),
});

/** The edge's YAML file after validation. */
export type EdgeFile = z.output<typeof edgeSchema>;
