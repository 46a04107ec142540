#!lua flags=no-writes,allow-oom
-- check_rights: names what the user may not do of what the store does. It touches no key, so that
-- every node of a cluster runs it: each has users of its own.
--
-- ARGV[1]  JSON: a list of commands, each with arguments enough to be run
--
-- Returns the positions of the denied ones in the list, counted from 1.
--
-- Redis looks for the keys and channels among the arguments without counting them, and
-- may crash where they are missing. So no command is asked for without them.

local denied = {}
for position, words in ipairs(cjson.decode(ARGV[1])) do
  -- The check raises an error for a renamed command, which is no denial.
  local is_checked, is_allowed = pcall(redis.acl_check_cmd, unpack(words))
  if is_checked and not is_allowed then
    denied[#denied + 1] = tostring(position)
  end
end
return denied
