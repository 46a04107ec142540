-- Writes the version of a record that has these facts.
--
-- A replica from before encryption would show encrypted facts as a session without attributes,
-- and lose them at its next change. So their version is written as `e<number>`, which its scripts
-- cannot read: they fail where they would show the record or replace its facts, and still revoke,
-- touch and reap it. The two bytes are MARK of server/src/rpc/wire/encrypted-facts.ts.
local function version_text(version, facts)
  return (string.sub(facts, 1, 2) == '\194\62' and 'e' or '') .. text(version)
end
