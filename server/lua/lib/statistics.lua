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

-- The tallies of this script by tenant, written once at its end however many sessions it ends. Each is
-- { counts, subject, change, rise }: by how much the number of sessions has moved, and at most risen.
local tallies

-- The numbers of sessions of a tenant and of all (''), from `count` until they next change.
local live_counts

-- Adds a tally to the counts under a key; `live` is the number of sessions after it, and `peak` the
-- stored peak of the hour.
local function write_tally(key, t, live, hour, peak)
  local before = (live or 0) - t.change
  if not peak then
    redis.call('HSET', key, 'peak:' .. hour, text(before + t.rise), 'from:' .. hour, text(before))
    keep_for_period(key)
  elseif before + t.rise > peak + 0 then
    redis.call('HSET', key, 'peak:' .. hour, text(before + t.rise))
  end
  for name, number in pairs(t.counts) do
    redis.call('HINCRBY', key, name, text(number))
  end
  -- A user in Redis whose rights are of an older version may not do this, which fails no login.
  local subjects_key = t.subject and key .. ':u'
  if subjects_key and redis.pcall('PFADD', subjects_key, t.subject) == 1 then
    keep_for_period(subjects_key)
  end
end

local function write_tallies()
  local day, total = math.floor(now / DAY_MS), tallies['']
  local all, hour = day_key(day, ''), text(math.floor(now % DAY_MS / HOUR_MS))
  local peak_field, live = 'peak:' .. hour, live_counts or {}
  tallies[''] = nil
  write_tally(all, total, live[''] or redis.call('HGET', head_key, 'live'), hour, redis.call('HGET', all, peak_field))
  for name, number in pairs(total.counts) do
    if string.find(name, '^lasted') then
      redis.call('HINCRBY', head_key, name, text(number))
    end
  end
  for tenant, t in pairs(tallies) do
    local own = day_key(day, tenant)
    local peak = redis.call('HGET', own, peak_field)
    if peak or redis.call('EXISTS', own) == 1 or redis.call('HINCRBY', all, 'tenants', 1) <= STATISTICS_TENANTS then
      write_tally(own, t, live[tenant] or redis.call('HGET', prefix .. 'c', tenant), hour, peak)
    end
  end
end

local function add_to_tally(t, counts, change, subject)
  t.change = t.change + change
  t.rise, t.subject = math.max(t.rise, t.change), subject or t.subject
  for name, number in pairs(counts) do
    t.counts[name] = (t.counts[name] or 0) + number
  end
end

-- Counts what has happened in a tenant, by which the number of its sessions has moved by `change`.
-- A script creates one session at most, so it has one subject.
-- While it has counted in one tenant only, that tenant shares the tally of all.
local function tally(tenant, counts, change, subject)
  local total = tallies and tallies['']
  subject = subject ~= '' and subject or nil
  if not total then
    total = { counts = counts, change = change, rise = math.max(0, change), subject = subject }
    last_step, tallies = write_tallies, { [''] = total, [tenant] = total }
    return
  end
  if not tallies[tenant] then
    local shared = total
    total = { counts = {}, change = shared.change, rise = shared.rise, subject = shared.subject }
    add_to_tally(total, shared.counts, 0)
    tallies[''], tallies[tenant] = total, { counts = {}, change = 0, rise = 0 }
  end
  if tallies[tenant] ~= total then
    add_to_tally(tallies[tenant], counts, change, subject)
  end
  add_to_tally(total, counts, change, subject)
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
  end
  tally(s.tenant, counts, -1)
end
