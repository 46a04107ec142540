#!lua flags=allow-oom
-- has_request: checks whether an unexpired idempotency record exists. Writes nothing.
--
-- KEYS[1]  head
-- ARGV[1]  JSON: request
--
-- Returns 1 if the record exists, whatever its operation and arguments, otherwise 0.
--
-- The result decides whether a mutation is retried, so the script has a mutation's guards. It is
-- refused on a Redis replica, after an unnoticed restart or promotion, and while its slot moves.

-- luacheck: read globals require_head require_same_run recall

-- @include lib/base.lua

-- Read by lib/request.lua.
local command = cjson.decode(ARGV[1]) -- luacheck: ignore 211

-- @include lib/log.lua
-- @include lib/request.lua

require_head({})
require_same_run()
return recall() and 1 or 0
