#!lua flags=allow-oom
-- announce_change: appends the event that precedes a change of all sessions of a subject.
--
-- KEYS[1]  head
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition, event, tenant_id, subject_id, and the values of lib/audit.lua
--
-- Returns {the event's revision, its time, the largest staleness bound granted}

-- luacheck: read globals head now text require_head require_same_run append_changed_subject audit

-- @include lib/base.lua

local command = cjson.decode(ARGV[3])

-- @include lib/trail.lua
-- @include lib/log.lua
-- @include lib/audit.lua
-- @include lib/changed.lua

require_head({})
require_same_run()
local revision = append_changed_subject(command)
audit({ id = command.event, tenant = command.tenant_id, subject = command.subject_id, rev = revision })
return { revision, text(now), head.lmax }
