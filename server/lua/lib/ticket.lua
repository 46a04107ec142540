-- Tickets: the session that one of another store became, kept for longer than its record, as
-- `<expiry> <session id>`. A void one has no id. The memory store's twin is
-- server/src/store/memory/partition/ticket-book.ts.

-- Returns the session id and the expiry; nil where there is no ticket.
local function read_ticket(ticket)
  local ends_at, id = string.match(redis.call('GET', prefix .. 't:' .. ticket) or '', '^(%d+) (.*)$')
  -- The key's own TTL follows the machine's clock; the partition's decides.
  if id and now < tonumber(ends_at) then
    return id, tonumber(ends_at)
  end
  return nil
end

local function write_ticket(ticket, id, keep_ms)
  redis.call('SET', prefix .. 't:' .. ticket, text(now + keep_ms) .. ' ' .. id, 'PX', text(keep_ms))
end
