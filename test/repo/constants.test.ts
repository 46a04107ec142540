// Constants are matched by file and value, so their names and comments are free to change.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import ts from "typescript";
import { expect, it } from "vitest";

import { FIXED_LIMITS } from "../../scripts/fixed-limits.ts";
import { ROOT } from "../kit/process/child.ts";

it.each(Object.entries(FIXED_LIMITS))("%s declares its documented limits", (file, limits) => {
  const unmatched = typescriptConstants(file);

  for (const [description, value] of limits) {
    expect(unmatched, description).toContain(value);
    unmatched.splice(unmatched.indexOf(value), 1);
  }
});

it.each([
  ["announce_change.lua", "store/commands/update-session.ts", 100],
  ["create_session.lua", "store/memory/create-session.ts", 4],
  ["find_sessions.lua", "store/memory/read-sessions.ts", 500],
  ["revoke_device.lua", "store/memory/revoke-sessions.ts", 100],
  ["revoke_device.lua", "store/memory/revoke-sessions.ts", 10],
  ["revoke_scope.lua", "store/memory/partition/cutoff-table.ts", 1000],
  ["trim_history.lua", "store/redis/history/history-trimmer.ts", 200],
  ["lib/change_order.lua", "store/memory/update-session.ts", 1_200_000],
  ["lib/room.lua", "store/memory-order.ts", 0.85],
  ["lib/room.lua", "store/memory-order.ts", 0.8],
  ["lib/log.lua", "store/memory/partition/memory-log.ts", 16],
  ["lib/log.lua", "store/redis/scripts/keys.ts", 1], // The schema version.
  ["lib/log_ageing.lua", "store/revocation-log.ts", 1000],
  ["lib/log_ageing.lua", "store/revocation-log.ts", 4000],
  ["lib/rotation.lua", "session/rules/rotation.ts", 4],
  ["lib/session_limit.lua", "session/rules/session-limit.ts", 10],
  ["lib/settling.lua", "store/memory/cleanup.ts", 25],
  ["lib/survey.lua", "store/memory/limit-scan.ts", 60],
  ["lib/survey.lua", "session/rules/session-limit.ts", 500],
])("%s and %s both declare the constant %d", (lua, typescript, value) => {
  expect(luaConstants(lua)).toContain(value);
  expect(typescriptConstants(typescript)).toContain(value);
});

it("the contract and the SDK name the same failures as possibly applied", () => {
  const proto = readFileSync(join(ROOT, "proto/coatcheck/v1/error_reason.proto"), "utf8");
  const sdk = readFileSync(join(ROOT, "client/src/transport/service-error.ts"), "utf8");
  const stated = /except possibly with ([^`]*)/.exec(proto)?.[1].match(/[A-Z_]{2,}/g) ?? [];

  expect(stated.toSorted()).toEqual(sdk.match(/[A-Z_]+(?=: \{.*"unknown" \},$)/gm)?.toSorted());
});

function luaConstants(file: string): number[] {
  const text = readFileSync(join(ROOT, "server/lua", file), "utf8");
  return (text.match(/(?<=^local \w+ = )[\d.]+(?= *(?:--|$))/gm) ?? []).map(Number);
}

/** The values of a file's top-level constants that are numbers or products of numbers. */
function typescriptConstants(file: string): number[] {
  const text = readFileSync(join(ROOT, "server/src", file), "utf8");
  const { statements } = ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true);
  const values = new Map<string, number>();
  function evaluate(node: ts.Expression): number {
    if (ts.isNumericLiteral(node)) return Number(node.text);
    if (ts.isBinaryExpression(node) && node.operatorToken.kind === ts.SyntaxKind.AsteriskToken) {
      return evaluate(node.left) * evaluate(node.right);
    }
    return values.get(node.getText()) ?? NaN;
  }
  for (const { declarationList } of statements.filter(ts.isVariableStatement)) {
    for (const { name, initializer } of declarationList.declarations) {
      if (initializer !== undefined) values.set(name.getText(), evaluate(initializer));
    }
  }
  return [...values.values()].filter(Number.isFinite);
}
