-- Finds where a change of all sessions of a subject must continue (P-140). It reads the orders that
-- lib/change_order.lua records, which is far cheaper than loading the sessions.

-- luacheck: read globals prefix session_key index_page

-- Returns whether the change has nothing left to write into a session, and whether it has written a
-- key. An ended session never counts as finished, because its caller must look for a copy of it.
local function is_finished(id, change)
  local has_written = false
  for _, key in ipairs(change.keys) do
    local order = tonumber(redis.call('HGET', prefix .. 'w:' .. id, key) or 0)
    if order < change.order then
      return false
    end
    has_written = has_written or order == change.order
  end
  return not redis.call('HGET', session_key(id), 'end_reason'), has_written
end

-- Moves the cursor `after` past at most `change.limit` finished sessions of an index. Returns the
-- cursor, the number of those sessions that the change has written, and true if it reached the limit.
local function skip_finished(index, after, change)
  local entries = index_page(index, after, change.limit)
  local changed = 0
  for _, entry in ipairs(entries) do
    local finished, has_written = is_finished(entry.id, change)
    if not finished then
      return after, changed, false
    end
    after, changed = entry, changed + (has_written and 1 or 0)
  end
  return after, changed, #entries == change.limit
end
