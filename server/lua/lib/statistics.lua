-- Statistics: counts of one day (UTC), of all tenants together and of each. They are written in the
-- step that they count, so a repeat counts nothing. server/src/store/statistics.ts has the same
-- bounds and says what the fields are.

local HOUR_MS, DAY_MS = 3600000, 86400000
local STATISTICS_DAYS, STATISTICS_TENANTS = 31, 1000

-- The key of a day's counts; `tenant` is empty for all together.
local function day_key(day, tenant)
  return prefix .. 'p:' .. text(day) .. ':' .. tenant
end

local function keep_for_period(key)
  redis.call('PEXPIREAT', key, text(now + STATISTICS_DAYS * DAY_MS), 'NX')
end

-- Adds to the counts under a key. `before` and `after` are the sessions without an end.
local function add_counts(key, counts, before, after)
  local hour = math.floor(now % DAY_MS / HOUR_MS)
  local peak = tonumber(redis.call('HGET', key, 'peak:' .. hour) or nil)
  if not peak then
    redis.call('HSET', key, 'peak:' .. hour, text(math.max(before, after)), 'from:' .. hour, text(before))
    keep_for_period(key)
  elseif after > peak then
    redis.call('HSET', key, 'peak:' .. hour, text(after))
  end
  for name, number in pairs(counts) do
    redis.call('HINCRBY', key, name, text(number))
  end
end

-- Notes a subject. A user in Redis whose rights are of an older version may not, which fails no login.
local function add_subject(key, subject)
  if subject ~= '' and redis.pcall('PFADD', key .. ':u', subject) == 1 then
    keep_for_period(key .. ':u')
  end
end

-- Counts what has happened in a tenant, after the number of its sessions has moved by `change`.
local function tally(tenant, counts, change, subject)
  local day = math.floor(now / DAY_MS)
  local all, own = day_key(day, ''), day_key(day, tenant)
  local live = tonumber(redis.call('HGET', head_key, 'live') or 0)
  add_counts(all, counts, live - change, live)
  add_subject(all, subject)
  if redis.call('EXISTS', own) == 1 or redis.call('HINCRBY', all, 'tenants', 1) <= STATISTICS_TENANTS then
    live = tonumber(redis.call('HGET', prefix .. 'c', tenant) or 0)
    add_counts(own, counts, live - change, live)
    add_subject(own, subject)
  end
end

-- Counts the end of a session. One that was replaced goes on in another, so its duration says nothing.
local function tally_end(s, e)
  local counts = { ['ended:' .. (e.revision and e.reason or e.outcome)] = 1 }
  if e.reason ~= 'replaced' then
    local seconds, bucket = math.max(0, math.floor((e.at - s.created) / 1000)), 0
    for _, bound in ipairs({ 60, 300, 900, 1800, 3600, 14400, 43200, 86400, 604800 }) do
      bucket = bucket + (seconds > bound and 1 or 0)
    end
    counts['lasted'], counts['lasted:' .. bucket] = seconds, 1
    redis.call('HINCRBY', head_key, 'lasted', text(seconds))
    redis.call('HINCRBY', head_key, 'lasted:' .. bucket, 1)
  end
  tally(s.tenant, counts, -1, '')
end
