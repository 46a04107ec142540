version: v2
# Empties src/gen first, so nothing hand-written may live there. scripts/contract.ts then joins the
# files into one module.
clean: true
inputs:
  - directory: proto
plugins:
  - local: ["node", "node_modules/ts-proto/protoc-gen-ts_proto"]
    out: proto/src/gen
    strategy: all
    opt:
      - env=node
      - esModuleInterop=true
      # Node resolves no import without an extension.
      - importSuffix=.ts
      - outputServices=grpc-js
      - oneof=unions-value
      - forceLong=bigint
      # Plain enums are not erasable syntax.
      - enumsAsLiterals=true
      - removeEnumPrefix=true
      - useDate=false
      # Without it a map key `__proto__` is lost on decode.
      - useMapType=true
      - outputJsonMethods=false
      - exportCommonSymbols=false
      - unrecognizedEnum=false
      # TypeScript 7 rejects the helper type that this would bring.
      - useExactTypes=false
      # Encoders then treat a missing field as its default. The exported types are those of
      # src/gen/contract.ts, which scripts/contract-types.ts writes.
      - useOptionals=all
