-- A login that continues an ended session gets a new id, and a revocation by the old id must reach it
-- (P-177). The ended record's `continued_as` names that successor, or is BARRED if a revocation came
-- first. A successor has the same subject, so the whole chain is in one partition. The memory
-- store's version is server/src/store/memory/partition/successors.ts.

-- luacheck: read globals session_key

local BARRED = '-'

-- The most links that one walk follows.
local LINKS_MAX = 100

-- Follows the logins and recoveries that have continued session `s`, and stops at the id `own`.
-- Returns the id that it reached, and why it stopped:
--   'last'  the session has no successor
--   'own'   the chain passes through `own`
--   'gone'  the session has no record, or none of the same tenant and subject
--   'more'  the chain is longer than LINKS_MAX
local function follow_successors(s, own)
  local id = s.id
  for _ = 0, LINKS_MAX do
    if id == own then
      return id, 'own'
    end
    local tenant, subject, first, heir, successor =
      unpack(redis.call('HMGET', session_key(id), 'tenant', 'subject', 'line', 'heir', 'continued_as'))
    if tenant ~= s.tenant or subject ~= s.subject then
      return id, 'gone'
    end
    heir = first and redis.call('HGET', session_key(first), 'heir') or heir
    local next_id = heir ~= id and heir or successor
    if not next_id or next_id == BARRED then
      return id, 'last'
    end
    id = next_id
  end
  return id, 'more'
end

-- Prevents a successor of a session that has the end `e`, if its user could still create one.
local function bar_successor(s, e)
  if s.subject ~= '' and (e.reason == 'replaced' or e.reason == 'user-logout') then
    redis.call('HSET', s.key, 'continued_as', BARRED)
  end
end

-- Returns the key of the session `id` if a new session of this subject can continue it, and whether a
-- revocation has barred that.
local function find_continued(id, subject)
  local key = session_key(id)
  local owner, successor = unpack(redis.call('HMGET', key, 'subject', 'continued_as'))
  if subject == '' or owner ~= subject then
    return nil, false
  end
  return key, successor == BARRED
end
