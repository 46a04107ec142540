-- For wrk.ts. Arguments: the method, and a file of cookies to send in turn. Prints a line of JSON.
local requests, turn = {}, 0

function init(args)
  for cookie in io.lines(args[2]) do
    requests[#requests + 1] = wrk.format(args[1], nil, { Cookie = cookie })
  end
end

function request()
  turn = turn % #requests + 1
  return requests[turn]
end

function done(summary)
  local e = summary.errors
  local failed = e.connect + e.read + e.write + e.status + e.timeout
  print(('{"count":%d,"seconds":%f,"failed":%d}'):format(summary.requests, summary.duration / 1e6, failed))
end
