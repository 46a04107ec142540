-- Orders the changes of all sessions of a subject, so that none overwrites a later one (P-140).
--
-- A change is { order, keys (digests of attribute keys) }. For each key, the hash `w:<session id>`
-- has the order of the last change of that session, and `w:<subject>` that of the last completed one.

-- luacheck: read globals prefix now text

-- Twice the time in which a call can be retried, so that it outlasts a late retry.
local ORDER_TTL_MS = 1200000

local function is_superseded(owner, key, change)
  return tonumber(redis.call('HGET', prefix .. 'w:' .. owner, key) or 0) >= change.order
end

local function record_order(owner, change)
  for _, key in ipairs(change.keys) do
    if not is_superseded(owner, key, change) then
      redis.call('HSET', prefix .. 'w:' .. owner, key, text(change.order))
    end
  end
  redis.call('PEXPIREAT', prefix .. 'w:' .. owner, text(now + ORDER_TTL_MS))
end

-- Returns the keys that the change must not write into a session, with spaces between, or nil.
local function superseded_keys(s, change)
  local keys = {}
  for _, key in ipairs(change.keys) do
    if is_superseded(s.id, key, change) or is_superseded(s.subject, key, change) then
      keys[#keys + 1] = key
    end
  end
  return keys[1] and table.concat(keys, ' ')
end
