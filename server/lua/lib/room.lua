-- Room: keeps memory free for what must always work. Redis itself refuses a script that may not
-- run above its memory limit; this refuses before that.

-- The share of the memory up to which sessions are created. The rest is left to those who are
-- logged in and to revocations.
local ROOM_FOR_SESSIONS = 0.85

-- The memory's limit and use, read once: a script adds only a bounded amount of data.
local memory_info

-- Returns true where Redis has used no more than a share of its memory limit. INFO takes about
-- 20 µs, so it is for what adds to the data, never for a validation.
local function has_room(share)
  if not memory_info then
    local info = redis.call('INFO', 'memory')
    local max = info_field(info, 'maxmemory:') + 0
    local used = max > 0 and info_field(info, 'used_memory:') - (info_field(info, 'mem_not_counted_for_evict:') or 0)
    memory_info = { max = max, used = used or 0 }
  end
  return memory_info.used <= memory_info.max * share
end

-- Refuses where there is less room, as Redis does where there is none.
local function require_room(share)
  if not has_room(share) then
    error({ err = 'OOM less memory is free than revocations may need' })
  end
end
