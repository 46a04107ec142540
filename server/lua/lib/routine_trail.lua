-- Routine history: the entries of UpdateSession, and all entries about a session without a user.
--
-- The trails `routine` and `routine_expired` hold what would otherwise be in `audit` and `expired`.
-- Routine entries therefore evict no others, and the hash chains that earlier releases verify stay
-- whole. Each pair shares one sequence of offsets, so that readers can merge it.
--
-- Earlier releases do not know these trails, so their keys have a TTL. All keys of a trail expire
-- together, at the time in the head's field `ends:<trail>`.

-- luacheck: read globals head_key head_number text trail_key PLACES_PER_MS
-- luacheck: globals head_changes

-- The keys outlast their newest entry's retention by this much, so that the reaper deletes it first.
local ROUTINE_TTL_DELAY_MS = 10000
-- A TTL is postponed by up to this much more than needed, because that visits every key of the trail.
local ROUTINE_TTL_STEP_MS = 3600000

local function is_routine(trail)
  return trail == 'routine' or trail == 'routine_expired'
end

-- Returns the trail for a change. It must match `isRoutine` in `store/audit-trail.ts`.
local function trail_of_change(method, session, subject)
  local is_anonymous = session and (not subject or subject == '')
  return (is_anonymous or method == 'coatcheck.v1.SessionService/UpdateSession') and 'routine' or 'audit'
end

-- Returns the newest offset of a trail and of the one with which it shares its offsets.
local function newest_offset(trail)
  if trail == 'audit' or trail == 'routine' then
    return math.max(head_number('newest:audit') or 0, head_number('newest:routine') or 0)
  elseif trail == 'denied' then
    return head_number('newest:denied') or 0
  end
  return math.max(head_number('newest:expired') or 0, head_number('newest:routine_expired') or 0)
end

-- Returns the offset up to which a trail was exported, or nil if nothing exports it. An exporter of
-- an earlier release skips the routine trails, and so misses their entries.
local function export_cursor(trail)
  return head_number('exported:' .. trail) or (is_routine(trail) and head_number('exported:audit') and 0 or nil)
end

local function expire_shares(key, ends, by, owners)
  redis.call('PEXPIREAT', key .. ':c:' .. by, ends)
  for _, owner in ipairs(owners) do
    redis.call('PEXPIREAT', key .. ':o:' .. owner, ends)
  end
end

-- Keeps a routine trail until its newest entry's retention has passed. `new_by` and `new_owner` name
-- an owner whose keys were just created, if there is one.
local function keep_routine_trail(trail, retention, new_by, new_owner)
  local newest = head_number('newest:' .. trail)
  if not newest then
    return
  end
  local field = 'ends:' .. trail
  local needed = math.floor(newest / PLACES_PER_MS) + retention + ROUTINE_TTL_DELAY_MS
  local is_due = (head_number(field) or 0) < needed
  if is_due then
    head_changes[field] = needed + math.min(retention, ROUTINE_TTL_STEP_MS)
    -- This may run among the script's last steps, after `head_changes` was written.
    redis.call('HSET', head_key, field, text(head_changes[field]))
  elseif not new_owner then
    return
  end
  local key, ends = trail_key(trail), text(head_number(field))
  for _, by in ipairs(is_due and redis.call('ZRANGE', key .. ':c', 0, -1) or { new_by }) do
    expire_shares(key, ends, by, is_due and redis.call('ZRANGE', key .. ':c:' .. by, 0, -1) or { new_owner })
  end
  redis.call('PEXPIREAT', key .. ':c', ends)
  redis.call('PEXPIREAT', key, ends)
end
