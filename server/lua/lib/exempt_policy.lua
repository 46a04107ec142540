-- Finds the sessions that a login's limit does not count, because their own policy allows more.

-- The protobuf tag of `Session.policy`: field 12, with a length.
local POLICY_TAG = 98

-- Returns the protobuf varint at `position`, and the position after it.
local function read_varint(data, position)
  local value, scale = 0, 1
  repeat
    local byte = string.byte(data, position) or 0
    value, scale, position = value + byte % 128 * scale, scale * 128, position + 1
  until byte < 128
  return value, position
end

-- Returns the policy name in a session's data. Records of every release have it there, and it is
-- never encrypted. Each field of the data is a varint, or has a length.
local function policy_name(data)
  local position = 1
  while position <= #data do
    local tag, value
    tag, position = read_varint(data, position)
    value, position = read_varint(data, position)
    if tag == POLICY_TAG then
      return string.sub(data, position, position + value - 1)
    end
    position = position + (tag % 8 == 2 and value or 0)
  end
  return ''
end

-- True if the creation `c` exempts the policy of the session with this data.
local function is_exempt(c, data)
  if not c.exempt then
    return false
  end
  local name = policy_name(data)
  for _, exempt in ipairs(c.exempt) do
    if exempt == name then
      return true
    end
  end
  return false
end
