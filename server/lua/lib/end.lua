-- Ends sessions. An end is never written without its event. An id leaves its subject's
-- index only with its end or its record: otherwise a revocation of the subject could
-- not reach the session.

local function deadlines_member(s)
  return s.id .. ':' .. s.subject
end

-- The name of a session in the queue for as long as it counts for its tenant. The count
-- is lowered only as this longer name leaves, so nothing lowers it twice.
local function counted_member(s)
  return deadlines_member(s) .. ':' .. s.tenant
end

-- Counts a new session, and raises the head's maxima of the number of sessions and of their lifetime.
local function count(tenant, lifetime)
  live_counts[tenant] = redis.call('HINCRBY', prefix .. 'c', tenant, '1')
  local live = add_to_head('live', 1)
  if live > (head_number('peak') or 0) then
    head_changes.peak = live
  end
  if lifetime > (head_number('amax') or 0) then
    head_changes.amax = lifetime
  end
end

-- The time for which a discount is kept at most: much longer than settling takes.
local DISCOUNT_TTL_MS = 3600000

-- The sessions of a tenant without those that a cutoff of the whole tenant ended. Those stay in
-- the count until their ends are written, which takes a while, and `d` has their number.
local function live_count(tenant)
  return math.max(0, tonumber(redis.call('HGET', prefix .. 'c', tenant) or 0)
    - tonumber(redis.call('HGET', prefix .. 'd', tenant) or 0))
end

-- Takes off all sessions that count for a tenant: a cutoff has ended every one of them.
local function discount(tenant)
  local counted = redis.call('HGET', prefix .. 'c', tenant)
  if counted then
    redis.call('HSET', prefix .. 'd', tenant, counted)
    redis.call('PEXPIREAT', prefix .. 'd', text(clock + DISCOUNT_TTL_MS))
  end
end

-- Tells of the first end that a session gets. One that has expired may be revoked later.
local function conclude(s, e)
  tally_end(s, e)
  archive(s, e)
end

-- Takes a member out of the queue; `tenant` is nil where it did not count, and `s` where the
-- record is gone.
local function unqueue(member, tenant, s)
  if redis.call('ZREM', prefix .. 'x', member) == 0 or not tenant then
    return
  end
  local field = 'cut:t:' .. tenant
  local cutoff = s and cutoffs[field]
  if cutoff and find_end_under(s, field, cutoff) and redis.call('HINCRBY', prefix .. 'd', tenant, -1) <= 0 then
    redis.call('HDEL', prefix .. 'd', tenant)
  end
  add_to_head('live', -1)
  live_counts[tenant] = math.max(0, redis.call('HINCRBY', prefix .. 'c', tenant, '-1'))
  if live_counts[tenant] == 0 then
    redis.call('HDEL', prefix .. 'c', tenant)
  end
end

-- Takes an id out of its subject's index, and with the last one the subject's
-- cutoff: there is nothing left that it could end.
local function unindex(id, subject)
  if subject == '' then
    return
  end
  local index, field = index_key(subject), 'cut:s:' .. subject
  if redis.call('ZREM', index, id) == 1 and cutoffs[field] ~= false and redis.call('EXISTS', index) == 0 then
    redis.call('HDEL', head_key, field)
  end
end

-- Writes an end that has its event already. The reaper comes after the retention.
-- `retention` is that field of the record, if the caller has read it.
local function settle(s, e, retention)
  local is_first = s.state == 'A'
  s.state = 'R'
  redis.call('HSET', s.key, 'state', 'R', 'end_reason', e.reason, 'end_at', text(e.at),
    'end_entity', e.entity, 'end_user', e.user, 'end_rev', e.revision)
  if e.successor then
    redis.call('HSET', s.key, 'successor', e.successor)
  end
  unindex(s.id, s.subject)
  unqueue(counted_member(s), s.tenant, s)
  retention = retention or redis.call('HGET', s.key, 'retention')
  redis.call('ZADD', prefix .. 'x', text(e.at + retention), deadlines_member(s))
  if is_first then
    conclude(s, e)
  end
end

-- Returns the instant until which a dead session's record is kept, and true if the
-- session can be recovered until then.
local function retained_until(s, e)
  local v = redis.call('HMGET', s.key, 'retention', 'window')
  local window = tonumber(v[2] or 0)
  if e.outcome == 'expired-idle' and window > 0 then
    return e.at + window, now < e.at + window
  end
  return e.at + tonumber(v[1]), false
end
