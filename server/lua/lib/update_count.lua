-- Counts a partition's recent updates, whose idempotency records nothing can evict for ten minutes.
--
-- Time is divided into windows of that length, which use the head's fields `updates:0` and
-- `updates:1` in turn. A value is the window's number times UPDATES_SCALE, plus its count.

-- luacheck: read globals now head_number
-- luacheck: globals head_changes

local UPDATES_WINDOW_MS, UPDATES_SCALE = 600000, 100000000

local function count_update()
  local window = math.floor(now / UPDATES_WINDOW_MS)
  local field = window % 2 == 0 and 'updates:0' or 'updates:1'
  head_changes[field] = math.max(head_number(field) or 0, window * UPDATES_SCALE) + 1
end

-- Returns the number of updates in this window and the one before.
local function recent_updates()
  local current, count = math.floor(now / UPDATES_WINDOW_MS), 0
  for window = current - 1, current do
    count = count + math.max(0, (head_number('updates:' .. window % 2) or 0) - window * UPDATES_SCALE)
  end
  return count
end
