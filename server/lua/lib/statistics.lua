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
-- { counts, subjects, change, rise }: by how much the number of sessions has moved, and at most risen.
local tallies

-- The number of sessions of each tenant in which this script has changed it.
local live_counts = {}

-- Reads the hour's peak under a key, and then the counts that are named.
local function read_counts(key, hour, names)
  return redis.call('HMGET', key, 'peak:' .. hour, unpack(names))
end

-- Adds a tally to the counts under a key; `live` is the number of sessions after it, and `stored` the
-- result of `read_counts`.
local function write_tally(key, t, live, hour, stored)
  local before, peak, fields = (live or 0) - t.change, stored[1], {}
  for position, name in ipairs(t.names) do
    fields[2 * position - 1], fields[2 * position] = name, text((stored[position + 1] or 0) + t.counts[name])
  end
  if not peak then
    redis.call('HSET', key, 'peak:' .. hour, text(before + t.rise), 'from:' .. hour, text(before), unpack(fields))
    keep_for_period(key)
  elseif before + t.rise > peak + 0 then
    redis.call('HSET', key, 'peak:' .. hour, text(before + t.rise), unpack(fields))
  else
    redis.call('HSET', key, unpack(fields))
  end
  -- A user in Redis whose rights are of an older version may not do this, which fails no login.
  local subjects_key = t.subjects[1] and key .. ':u'
  if subjects_key and redis.pcall('PFADD', subjects_key, unpack(t.subjects)) == 1 then
    keep_for_period(subjects_key)
  end
end

local function write_tallies()
  local day, total = math.floor(now / DAY_MS), tallies['']
  local all, hour = day_key(day, ''), text(math.floor(now % DAY_MS / HOUR_MS))
  tallies[''] = nil
  write_tally(all, total, head_number('live'), hour, read_counts(all, hour, total.names))
  for tenant, t in pairs(tallies) do
    local own = day_key(day, tenant)
    local stored = read_counts(own, hour, t.names)
    if stored[1] or redis.call('EXISTS', own) == 1 or redis.call('HINCRBY', all, 'tenants', 1) <= STATISTICS_TENANTS then
      write_tally(own, t, live_counts[tenant] or redis.call('HGET', prefix .. 'c', tenant), hour, stored)
    end
  end
end

local function new_tally()
  return { names = {}, counts = {}, subjects = {}, change = 0, rise = 0 }
end

local function add_to_tally(t, counts, change, subject)
  t.change = t.change + change
  t.rise, t.subjects[#t.subjects + 1] = math.max(t.rise, t.change), subject
  for name, number in pairs(counts) do
    if not t.counts[name] then
      t.names[#t.names + 1] = name
    end
    t.counts[name] = (t.counts[name] or 0) + number
  end
end

-- Counts what has happened in a tenant, by which the number of its sessions has moved by `change`.
-- While the script has counted in one tenant only, that tenant shares the tally of all.
local function tally(tenant, counts, change, subject)
  local total = tallies and tallies['']
  subject = subject ~= '' and subject or nil
  if not total then
    total = new_tally()
    last_steps[#last_steps + 1], tallies = write_tallies, { [''] = total, [tenant] = total }
  elseif not tallies[tenant] then
    local shared = total
    total = new_tally()
    add_to_tally(total, shared.counts, shared.change)
    total.rise, total.subjects = shared.rise, { unpack(shared.subjects) }
    tallies[''], tallies[tenant] = total, new_tally()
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
      if seconds <= bound then
        break
      end
      bucket = bucket + 1
    end
    local histogram = 'lasted:' .. text(bucket)
    counts['lasted'], counts[histogram] = seconds, 1
    add_to_head('lasted', seconds)
    add_to_head(histogram, 1)
  end
  tally(s.tenant, counts, -1)
end
