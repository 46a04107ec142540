-- What Redis gives a script. A file declares the names that it gets from an included library:
--   -- luacheck: read globals name_one name_two
std = "lua51"
read_globals = { "redis", "KEYS", "ARGV", "bit", "cjson", "cmsgpack", "struct" }

-- A library's local names are used by the scripts that include it.
files["server/lua/lib"] = { ignore = { "211" } }

-- These files predate the linter. Add none.
exclude_files = { "bench/load/wrk.lua" }
for name in ([[
  append_denied check_rights create_session export_archive export_audit
  find_sessions keep_ticket lib/address lib/answer lib/archive lib/audit lib/base lib/changed
  lib/checks lib/cutoff lib/end lib/expiry lib/fast_path lib/history lib/index lib/liveness
  lib/log lib/precondition lib/recovery lib/request lib/resume lib/revoke lib/room lib/rotation
  lib/scope lib/session lib/session_limit lib/settling lib/statistics lib/survey lib/ticket
  lib/token_family lib/token_reuse lib/token_slots lib/trail lib/usable_token lib/version
  lib/witness list_sessions measure_partition pull_revocations read_audit read_session
  read_statistics reap_sessions reassert_events recall_events replace_session revoke_device
  revoke_scope revoke_session rewrite_session rotate_session set_incident settle_sessions
  touch_sessions update_session validate_readonly validate_session
]]):gmatch("%S+") do
  exclude_files[#exclude_files + 1] = "server/lua/" .. name .. ".lua"
end
