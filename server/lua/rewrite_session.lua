#!lua
-- rewrite_session: replaces facts and history of a session, live or ended, by other bytes that
-- mean the same.
--
-- KEYS[1]  head
-- KEYS[2]  session
-- ARGV[1]  the version that they were read at
-- ARGV[2]  the facts
-- ARGV[3]  the history, as update_session.lua packs it
-- ARGV[4]  the private attributes; absent to leave them
--
-- Returns {status}
--   "REWRITTEN"
--   "OVERTAKEN"  the record is at another version, or gone; nothing written
--
-- Nothing changes that a caller can see, so there is no event, no entry in the audit trail and no
-- new version. Not allow-oom: facts may grow.

-- @include lib/base.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/version.lua

local s = load_session(KEYS[2])
require_head({})
if not s or s.version ~= tonumber(ARGV[1]) then
  return { 'OVERTAKEN' }
end
redis.call('HSET', s.key, 'facts', ARGV[2], 'version', version_text(s.version, ARGV[2]))
if ARGV[3] == '' then
  redis.call('HDEL', s.key, 'history')
else
  redis.call('HSET', s.key, 'history', ARGV[3])
end
if ARGV[4] then
  redis.call('HSET', s.key, 'private', ARGV[4])
end
return { 'REWRITTEN' }
