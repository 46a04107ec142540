#!lua flags=allow-oom
-- register_migration: starts or extends the time in which tenants' revocations are marked
-- (lib/move_marks.lua).
--
-- KEYS[1]  head
-- ARGV[1]  JSON: tenants (their names; false stands for all), keep (ms)
--
-- Returns nothing. If Redis is nearly full, a new registration is an error.

-- luacheck: read globals now text require_head refuse_moving_slot require_room lost_key write_lost
-- luacheck: read globals tenant_field ROOM_FOR_MARKS

-- @include lib/base.lua
-- @include lib/room.lua
-- @include lib/lost_imports.lua
-- @include lib/move_marks.lua

-- Every application process repeats the call, and most repetitions should write nothing.
local RENEWAL_MS = 3600000

local command = cjson.decode(ARGV[1])
require_head({})
refuse_moving_slot()
for _, tenant_id in ipairs(command.tenants) do
  local field = tenant_field('moving', tenant_id)
  local ends_at = redis.call('HGET', lost_key, field)
  if not ends_at then
    require_room(ROOM_FOR_MARKS)
  end
  if tonumber(ends_at or 0) < now + command.keep then
    write_lost(field, text(now + command.keep + RENEWAL_MS), command.keep + RENEWAL_MS)
  end
end
