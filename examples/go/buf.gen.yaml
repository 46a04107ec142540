version: v2
clean: true
inputs:
  # A directory with the .proto files, such as the unpacked @coatcheck/proto package.
  - directory: ../../proto
    # The Go code for google/rpc comes from the module google.golang.org/genproto/googleapis/rpc.
    exclude_paths: [../../proto/google]
plugins:
  - local: [go, tool, protoc-gen-go]
    out: gen
  - local: [go, tool, protoc-gen-go-grpc]
    out: gen
