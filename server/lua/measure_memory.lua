#!lua flags=no-writes,allow-oom
-- measure_memory: estimates the memory that a partition's history and sessions use. The doctor
-- also runs it on a Redis that rejects writes, and outdated sizes do no harm.
--
-- KEYS[1]  head
-- ARGV[1]  the number of session records to sample, which may be 0
--
-- Returns `PartitionMemory` of store/redis/history/memory-usage.ts, as JSON.
--
-- The documented ACL does not allow MEMORY USAGE, so sizes are calculated from samples. The overheads
-- below are estimates. That of an audit entry is low on purpose, because the reserve for
-- security history must not fall short.

-- luacheck: read globals load_head text prefix now clock read_memory trail_key is_routine PLACES_PER_MS
-- luacheck: read globals count_spare_events recent_updates has_room archive_key ARCHIVE_WAITING_MIN excess_buffer_bytes

-- @include lib/base.lua
-- @include lib/trail.lua
-- @include lib/room.lua
-- @include lib/client_buffers.lua
-- @include lib/archive.lua
-- @include lib/log_ageing.lua
-- @include lib/update_count.lua

local SAMPLES = 16
local DAY_MS, RECENT_MS = 86400000, 600000
-- Unless sessions are about to be refused, exporters and watchers get this long to read an entry.
local UNREAD_MS, ROOM_FOR_UNREAD = 5000, 0.79
local AUDIT_ENTRY_OVERHEAD = 100
local STREAM_ENTRY_OVERHEAD = 16
local ARCHIVE_ENTRY_OVERHEAD = 250
-- For each name and value of a hash in the compact encoding.
local LISTPACK_OVERHEAD = 2
-- A record's key and TTL with its entries in the expiry queue and in an index, and each name and value
-- of a hash table. Valkey 9 and Redis 8 store both in less memory, and Valkey 9 also an audit entry.
local SESSION_OVERHEAD, TABLE_OVERHEAD = 700, 32
if (rawget(redis, 'VALKEY_VERSION_NUM') or 0) >= 0x090000 then
  SESSION_OVERHEAD, TABLE_OVERHEAD, AUDIT_ENTRY_OVERHEAD = 500, 12, 80
elseif (rawget(redis, 'REDIS_VERSION_NUM') or 0) >= 0x080000 then
  SESSION_OVERHEAD, TABLE_OVERHEAD = 500, 20
end

-- Measures a sorted set by members from all over it. `size_of` returns nil to skip a member.
local function measure_set(key, samples, size_of)
  local entries, bytes, measured = redis.call('ZCARD', key), 0, 0
  samples = math.min(samples, entries)
  for sample = 1, samples do
    local rank = math.floor((sample - 0.5) * entries / samples)
    local size = size_of(redis.call('ZRANGE', key, rank, rank)[1])
    if size then
      bytes, measured = bytes + size, measured + 1
    end
  end
  return { entries = entries, bytes = math.floor(entries * bytes / math.max(1, measured)), spare = entries }
end

local function count_since(key, age)
  return redis.call('ZCOUNT', key, text((now - age) * PLACES_PER_MS), '+inf')
end

local function measure_trail(trail)
  local key = trail_key(trail)
  local part = measure_set(key, SAMPLES, function(entry)
    return #entry + AUDIT_ENTRY_OVERHEAD
  end)
  local oldest = redis.call('ZRANGE', key, 0, 0, 'WITHSCORES')[2]
  part.ageMs = oldest and math.max(0, now - math.floor(oldest / PLACES_PER_MS)) or 0
  part.lastDay, part.recent = count_since(key, DAY_MS), count_since(key, RECENT_MS)
  if not is_routine(trail) then
    -- Every release's doctor takes a missing newest entry for tampering.
    part.spare = math.max(0, part.entries - 1)
  elseif has_room(ROOM_FOR_UNREAD) then
    part.spare = part.entries - count_since(key, UNREAD_MS)
  end
  return part
end

local function measure_streams(...)
  local part = { entries = 0, bytes = 0 }
  for _, name in ipairs({ ... }) do
    local entries, bytes = redis.call('XLEN', prefix .. name), 0
    local samples = redis.call('XREVRANGE', prefix .. name, '+', '-', 'COUNT', SAMPLES / 4)
    for _, entry in ipairs(samples) do
      bytes = bytes + STREAM_ENTRY_OVERHEAD
      for position = 2, #entry[2], 2 do
        bytes = bytes + #entry[2][position] + LISTPACK_OVERHEAD
      end
    end
    part.entries = part.entries + entries
    part.bytes = part.bytes + math.floor(entries * bytes / math.max(1, #samples))
  end
  part.spare = part.entries
  return part
end

local function size_of_archived(id)
  return #(redis.call('HGET', archive_key .. ':r', id) or '') + ARCHIVE_ENTRY_OVERHEAD
end

local sampled, anonymous = 0, 0

local function size_of_session(member)
  sampled, anonymous = sampled + 1, anonymous + (string.find(member, '^[^:]*:[^:]') and 0 or 1)
  local key = prefix .. 's:' .. string.match(member, '^[^:]*')
  -- HSCAN ignores COUNT in the compact encoding.
  local is_compact = redis.call('HSCAN', key, 0, 'COUNT', 1)[1] == '0'
  local texts, bytes = redis.call('HSCAN', key, 0, 'COUNT', 1000)[2], SESSION_OVERHEAD
  for _, value in ipairs(texts) do
    bytes = bytes + #value + (is_compact and LISTPACK_OVERHEAD or TABLE_OVERHEAD)
  end
  return #texts > 0 and bytes or nil
end

load_head({})
local memory, buffer_bytes = read_memory(), excess_buffer_bytes()
local parts = {
  legacy = measure_streams('audit', 'denied'),
  log = measure_streams('log'),
  archive = measure_set(archive_key .. ':q', SAMPLES, size_of_archived),
  sessions = measure_set(prefix .. 'x', tonumber(ARGV[1]), size_of_session),
}
parts.sessions.anonymous = parts.sessions.entries * anonymous / math.max(1, sampled)
parts.log.spare = count_spare_events()
parts.archive.spare = math.max(0, parts.archive.entries - ARCHIVE_WAITING_MIN)
for _, trail in ipairs({ 'audit', 'denied', 'expired', 'routine', 'routine_expired' }) do
  parts[trail] = measure_trail(trail)
end
return cjson.encode({
  usedBytes = memory.used, limitBytes = memory.max, clockMs = clock, updates = recent_updates(), parts = parts,
  bufferBytes = buffer_bytes,
})
