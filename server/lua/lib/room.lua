-- Room: keeps memory free for what must always work. Redis itself refuses a script that may not
-- run above its memory limit; this refuses before that.

-- @include lib/enterprise.lua

-- The share of the memory up to which sessions are created. The rest is left to those who are
-- logged in and to revocations.
local ROOM_FOR_SESSIONS = 0.85
-- The shares up to which anonymous sessions are created, and routine changes made. A change adds an
-- event and an idempotency record, so it must stop before logins do. See also store/memory-order.ts.
local ROOM_FOR_ANONYMOUS = 0.8
local ROOM_FOR_ROUTINE_CHANGES = 0.83

-- The memory's limit and use, read once: a script adds only a bounded amount of data.
local memory_info

local function read_memory()
  if not memory_info then
    local info = read_info('memory')
    local max = info_field(info, 'maxmemory:') + 0
    local uncounted = max > 0 and info_field(info, 'mem_not_counted_for_evict:') or 0
    memory_info = { max = max, used = info_field(info, 'used_memory:') - uncounted, info = info }
  end
  return memory_info
end

-- Returns true where Redis has used no more than a share of its memory limit. INFO takes about
-- 20 µs, so it is for what adds to the data, never for a validation.
local function has_room(share)
  local memory = read_memory()
  return memory.max == 0 or memory.used <= memory.max * share
end

-- Like `has_room`, for a write that follows if it returns true.
local function claim_memory(share)
  return (enterprise and charge_memory or has_room)(share)
end

-- Refuses where there is less room, as Redis does where there is none.
local function require_room(share)
  if not claim_memory(share) then
    error({ err = share < ROOM_FOR_SESSIONS and 'RESERVED the free memory is for logins'
      or 'OOM less memory is free than revocations may need' })
  end
end
