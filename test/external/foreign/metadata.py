"""A gRPC server with the default options, which accepts any unary call with a signed session."""

from concurrent.futures import ThreadPoolExecutor

import grpc


def respond(request, context):
    if "coatcheck-signed-session" not in dict(context.invocation_metadata()):
        context.abort(grpc.StatusCode.INVALID_ARGUMENT, "no signed session")
    return request


class Handler(grpc.GenericRpcHandler):
    def service(self, _):
        return grpc.unary_unary_rpc_method_handler(respond)


server = grpc.server(ThreadPoolExecutor(1), [Handler()])
port = server.add_insecure_port("127.0.0.1:0")
server.start()
print(f"listens on 127.0.0.1:{port}", flush=True)
server.wait_for_termination()
