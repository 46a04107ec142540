-- The audit trail of the first release (commit 12c9e9ef): the streams `audit` and `denied`.
--
-- They are read in place and never converted. Converted entries would have to go before existing
-- ones, which breaks their chains and escapes the export cursor, and an instance of that release may
-- still be appending. The offset of a legacy entry is its stream id, `<ms>-<sequence>`.
--
-- Fields of the head:
--   <trail>                  `<ms> <chain>` of the newest entry, written by that release
--   legacy_seen:<trail>      when the reaper first found the stream
--   legacy_exported:<trail>  the id of the last exported entry

-- luacheck: read globals prefix head_key now text parse_revision is_before CHAIN_LENGTH PLACES_PER_MS

-- Converts stream entries to {entry, offset, entry, offset…}, like ZRANGE WITHSCORES on a trail.
local function convert_legacy(entries)
  local found = {}
  for _, entry in ipairs(entries) do
    local fields = {}
    for position = 1, #entry[2], 2 do
      fields[entry[2][position]] = entry[2][position + 1]
    end
    found[#found + 1] = string.rep(' ', CHAIN_LENGTH) .. cjson.encode(fields)
    found[#found + 1] = entry[1]
  end
  return found
end

-- Merges legacy entries into `found`, newest first, and keeps `query.look` of them. Within one
-- millisecond the legacy entries come first.
local function merge_legacy(found, query)
  if query.legacy_before == '0-0' then
    return found
  end
  local from = query.legacy_before and '(' .. query.legacy_before or '+'
  local to = text(math.max(0, query.since / PLACES_PER_MS))
  local legacy = convert_legacy(redis.call('XREVRANGE', prefix .. query.trail, from, to, 'COUNT', query.look))
  if #legacy == 0 then
    return found
  end
  local merged, next_found, next_legacy = {}, 1, 1
  for position = 1, math.min(#found + #legacy, 2 * query.look), 2 do
    local id, place = legacy[next_legacy + 1], found[next_found + 1]
    if id and (not place or parse_revision(id) >= math.floor(tonumber(place) / PLACES_PER_MS)) then
      merged[position], merged[position + 1], next_legacy = legacy[next_legacy], id, next_legacy + 2
    else
      merged[position], merged[position + 1], next_found = found[next_found], place, next_found + 2
    end
  end
  return merged
end

-- Returns the id of the last exported entry, after advancing it to `written` if that is later.
local function legacy_cursor(trail, written)
  local cursor = redis.call('HGET', head_key, 'legacy_exported:' .. trail) or '0-0'
  local ms, sequence = parse_revision(cursor)
  if written and is_before(ms, sequence, parse_revision(written)) then
    redis.call('HSET', head_key, 'legacy_exported:' .. trail, written)
    return written
  end
  return cursor
end

local function legacy_after(trail, cursor, limit)
  return convert_legacy(redis.call('XRANGE', prefix .. trail, '(' .. cursor, '+', 'COUNT', limit))
end

-- Deletes the stream, and counts the entries that were not exported. Returns its length.
local function delete_legacy(trail)
  local key = prefix .. trail
  local length = redis.call('XLEN', key)
  if redis.call('HGET', head_key, 'exported:' .. trail) then
    local cursor = legacy_cursor(trail)
    -- Bounded by the length of the trail, and run once.
    local missed = cursor == '0-0' and length or #redis.call('XRANGE', key, '(' .. cursor, '+')
    redis.call('HINCRBY', head_key, 'missed:' .. trail, missed)
  end
  redis.call('DEL', key)
  redis.call('HDEL', head_key, trail, 'legacy_seen:' .. trail, 'legacy_exported:' .. trail)
  return length
end

-- Deletes the stream as a whole, `retention` ms after the upgrade or after its newest entry,
-- whichever is later. It gets no TTL, which would survive a rollback to the first release.
local function expire_legacy(trail, retention)
  local key = prefix .. trail
  local newest = redis.call('XREVRANGE', key, '+', '-', 'COUNT', 1)[1]
  if not newest then
    return
  end
  redis.call('HSETNX', head_key, 'legacy_seen:' .. trail, text(now))
  local seen = tonumber(redis.call('HGET', head_key, 'legacy_seen:' .. trail))
  local ends = math.max(seen, (parse_revision(newest[1]))) + retention
  if now < ends then
    -- Postpones the TTL that the second release sets. GT leaves a key without a TTL as it is.
    redis.call('PEXPIREAT', key, text(ends), 'GT')
    return
  end
  delete_legacy(trail)
end
