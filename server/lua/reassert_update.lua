#!lua flags=allow-oom
-- reassert_update: repeats a session's part of a lost updateSubject if the record already has its
-- values, and exempts the session from that event in reassert_events.lua (P-141).
--
-- KEYS[1]  head
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition, and one event as in reassert_events.lua, with its proof (session/event.ts);
--          after a read, also digests (of the record's values, one per encryption key) and version
-- ARGV[4…5]  after a read: the facts that were read, and the encoded subject_update_version
--
-- Returns {facts, version} if the caller must compute the digests, and otherwise {}.

-- luacheck: read globals text require_head require_same_run parse_revision kept_through load_session
-- luacheck: read globals prefix load_cutoffs judge lost_key write_lost version_text record_order
-- luacheck: read globals head_number append_changed has_event
-- luacheck: globals head_changes

-- @include lib/base.lua

local command = cjson.decode(ARGV[3])

-- @include lib/log.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/version.lua
-- @include lib/changed.lua
-- @include lib/change_order.lua
-- @include lib/kept.lua
-- @include lib/lost_imports.lua

require_head({})
require_same_run()
local gen, seq = parse_revision(command.place)
if seq <= kept_through(gen) or has_event(command) then return {} end
local s, proof = load_session(prefix .. 's:' .. command.session), command.proof
if not s or redis.call('HGET', lost_key, 'u:' .. command.event) then return {} end
load_cutoffs(s)
-- A recovery revokes the record, and may have given an earlier version's values to the new session.
if (judge(s) or {}).revision then return {} end
if s.facts ~= ARGV[4] or s.version >= command.version then return { s.facts, text(s.version) } end
for _, digest in ipairs(command.digests) do
  if redis.sha1hex(s.token .. digest) == proof.digest then
    append_changed(s, command.event .. '.1')
    -- The last occurrence of a Protobuf field wins.
    redis.call('HSET', s.key, 'facts', s.facts .. ARGV[5], 'version', version_text(command.version, s.facts))
    redis.call('HDEL', s.key, 'history')
    record_order(s.id, proof)
    head_changes.change_order = math.max(proof.order, head_number('change_order') or 0)
    write_lost('u:' .. command.event, '1')
    break
  end
end
return {}
