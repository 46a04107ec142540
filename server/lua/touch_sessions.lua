#!lua flags=allow-oom
-- touch_sessions: records uses that caches answered some time ago.
--
-- KEYS[1]   head
-- KEYS[2…]  sessions, one for each use
-- ARGV[1]   digests of the tokens, 64 characters each
-- ARGV[2]   "-" and the digests of the tenants that the caller may touch, with
--           spaces between; empty: any
-- ARGV[3…]  the age of each use, in ms, and after a space the digest of the tenant that
--           the session must belong to; without one it may be any
--
-- Returns a string with nine bytes for each use: its outcome, as lib/session.lua
-- numbers them, and `touch_due_in`. If it is short, the caller sends the remaining touches again.
--
-- A session that has died since stays dead: the use would be answered differently now.

-- @include lib/base.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/token_slots.lua
-- @include lib/precondition.lua
-- @include lib/index.lua

local precondition
if ARGV[2] ~= '' then
  precondition = { tenants = {} }
  for tenant in string.gmatch(ARGV[2], '%S+') do
    table.insert(precondition.tenants, tenant)
  end
end
local ids = {}
for position = 2, #KEYS do
  ids[position - 1] = string.sub(KEYS[position], #prefix + 3)
end
require_head({})
local outcomes, touched = {}, false
for position, s in ipairs(load_sessions(ids, true)) do
  local outcome = 'valid'
  local age, named = string.match(ARGV[position + 2], '^(%d+) ?(.*)$')
  local is_found = s and not is_foreign(s, precondition) and (named == '' or named == s.tenant)
  local kind = is_found and find_token(s, string.sub(ARGV[1], 64 * position - 63, 64 * position)) or 'unknown'
  local e = kind ~= 'unknown' and judge(s)
  if kind == 'unknown' then
    outcome = 'not-found'
  elseif e then
    outcome = e.outcome
  elseif kind == 'retired' then
    outcome = 'rotated'
  else
    touched = record_use(s, now - tonumber(age)) or touched
  end
  outcomes[position] = struct.pack('<Bd', outcome_code(outcome), outcome == 'valid' and touch_due_in(s, true) or 0)
end
if touched then
  redis.call('HSET', head_key, 'now', text(now))
end
return table.concat(outcomes)
