-- Survey: looks at the oldest sessions of a subject before one more is created, as many as may
-- live and a few more, and some in each step.
--
-- A step tells the next one what it has done and seen, which nobody else reads: the number
-- of sessions `evicted`; the number of steps that only `settled`; `all`, true where all sessions
-- have to go, and the ids `ended` for that; and the sessions `seen` alive, each id with its last
-- use, whether it is on the new one's device, and whether it is exempt. One that has ended since
-- has left the index, unless a deadline or a wider cutoff ended it: whoever evicts it judges it again.
--
-- Exempt sessions (lib/exempt_policy.lua) never leave to make room, so they can hide the counted
-- sessions behind them. The survey then becomes wide (`is_wide` in the progress): it covers the
-- newest sessions, with room for EXEMPT_MAX exempt ones, and ignores any older session.

-- The most sessions that one step reads.
local LOOK_MAX = 60

-- Bounds the work of a login, however many sessions a policy without a limit has created.
local EXEMPT_MAX = 500

local function no_progress()
  return { evicted = 0, settled = 0, all = false, ended = {}, seen = {} }
end

local function write_progress(progress, live)
  progress.seen = {}
  for _, s in ipairs(live) do
    progress.seen[s.id] = { s.last, s.is_on_device or false, s.is_exempt }
  end
  return cjson.encode(progress)
end

-- Returns what was found: `live`, oldest first, some of them with no more than `id` and `last`;
-- `limited`, those of `live` that are not exempt;
-- `gone`, dead for good, { id, session, finish, until_ms }, where the record may be gone as well;
-- `waiting`, which can be recovered; `counted`, the ids in the index that are not known to wait or ignored;
-- `on_device`, those of `live` on the device, where none are behind;
-- `has_room`, true where one more fits whatever lives, and some were read only to clear away what
-- does not; `is_known`, false where some were not read yet; `is_whole`, false where more are behind.
-- `device` is nil where no limit counts the sessions on it.
local function survey(subject, max, progress, device)
  local seen = progress.seen
  local found = {
    live = {}, limited = {}, on_device = {}, gone = {}, waiting = {}, counted = 0,
    has_room = true, is_known = true, is_whole = true,
  }
  if subject == '' or max == 0 then
    return found
  end
  local index = index_key(subject)
  found.counted = count_walkable(index)
  if found.counted == 0 then
    return found
  end
  found.has_room = found.counted < max
  local ids
  if progress.is_wide then
    -- The ids that wait are behind all others, so these ranks exclude them.
    ids = redis.call('ZRANGE', index, math.max(0, found.counted - max - STEP_MAX - EXEMPT_MAX), found.counted - 1)
    found.counted = #ids
  else
    ids = oldest_walkable(index, found.has_room and not device and LOOK_MAX or max + STEP_MAX)
  end
  found.is_whole = found.has_room or found.counted == #ids

  local unread = {}
  for _, id in ipairs(ids) do
    if not seen[id] and #unread < LOOK_MAX then
      unread[#unread + 1] = id
    elseif not seen[id] then
      found.is_known = false
    end
  end
  local loaded = {}
  local sessions = load_sessions(unread, true)
  for position, s in ipairs(sessions) do
    loaded[unread[position]] = { session = s }
  end
  -- Large sessions end a step early. The rest matter only if a limit may be reached.
  if #sessions < #unread and (device or not found.has_room) then
    found.is_known = false
  end
  for _, id in ipairs(ids) do
    local s = loaded[id] and loaded[id].session
    local e = s and judge(s)
    if seen[id] then
      found.live[#found.live + 1] = { id = id, last = seen[id][1], is_on_device = seen[id][2], is_exempt = seen[id][3] }
    elseif s and not e then
      s.is_on_device = device and redis.call('HGET', s.key, 'device') == device
      s.is_exempt = is_exempt(command, s.facts)
      found.live[#found.live + 1] = s
    elseif s then
      local until_ms, recoverable = retained_until(s, e)
      if recoverable then
        found.waiting[#found.waiting + 1] = s
      else
        found.gone[#found.gone + 1] = { id = id, session = s, finish = e, until_ms = until_ms }
      end
    elseif loaded[id] then
      found.gone[#found.gone + 1] = { id = id }
    end
  end
  for _, s in ipairs(found.live) do
    if not s.is_exempt then
      found.limited[#found.limited + 1] = s
    end
    if found.is_whole and s.is_on_device then
      found.on_device[#found.on_device + 1] = s
    end
  end
  return found
end
