// The manual's examples that cannot run alone.

import assert from "node:assert/strict";

import type { SourceFile } from "./files.ts";
import { type Snippet, SnippetPackage } from "./snippets.ts";

/** The variables that the text around a TypeScript fragment introduces. */
const CONTEXT = `
import type { SessionClient, Token } from "@coatcheck/client";
import type { ExpressSessions } from "@coatcheck/client/express";
import type { SessionEnv } from "@coatcheck/client/fetch";
declare global {
  const sessions: SessionClient, token: Token, sessionId: string, secret: string;
  const socket: import("ws").WebSocket;
  const app: import("express").Express, auth: ExpressSessions;
  const c: import("hono").Context<SessionEnv>;
  const Account: import("@grpc/grpc-js").ServiceDefinition;
}`;

/** Fragments that match a pattern need other variables. */
const OTHER_CONTEXTS = [
  [/client\/fastify/, 'declare const app: import("fastify").FastifyInstance;'],
  [/auth\.wrap/, 'declare const auth: import("@coatcheck/client/fetch").FetchSessions;'],
  [
    /NestFactory/,
    "declare const AppModule: new () => object, RefusalFilter: new () => { catch(): void };",
  ],
] as const;

/** The code blocks of hand-written pages that are not marked as complete programs. */
export function fragmentsOf(pages: readonly SourceFile[], language: string): Snippet[] {
  const block = new RegExp(`(?<!test: readme -->\\s*)\`\`\`${language}\\n([\\s\\S]*?)\`\`\``, "g");
  return pages
    .filter(({ path }) => !path.includes("docs/sdk/api/"))
    .flatMap(({ path, text }) =>
      [...text.matchAll(block)].map(({ 1: code = "", index }) => ({
        location: `${path}:${text.slice(0, index).split("\n").length}`,
        code,
      })),
    );
}

/** Returns the pages' TypeScript fragments with their variables, and last a module of globals. */
export function compilableFragments(pages: readonly SourceFile[]): Snippet[] {
  // Next.js and SvelteKit are not dependencies of this repository. The package tests build these.
  const fragments = fragmentsOf(pages, "ts").filter(
    ({ code }) => !/from "(?:next|@sveltejs)\//.test(code),
  );
  assert(fragments.length > 0, "The pages have no TypeScript fragment");
  return [
    ...fragments.map(({ location, code }) => ({
      location,
      code: code + (OTHER_CONTEXTS.find(([pattern]) => pattern.test(code))?.[1] ?? ""),
    })),
    { location: "the context", code: CONTEXT },
  ];
}

/** Compiles the pages' TypeScript fragments, and returns the errors with their locations. */
export function fragmentErrors(pages: readonly SourceFile[]): string[] {
  const fragments = compilableFragments(pages);
  using pasted = new SnippetPackage(fragments);
  return pasted
    .typeErrors()
    .flatMap((errors, at) => errors.map((error) => `${fragments[at]?.location}, ${error}`));
}
