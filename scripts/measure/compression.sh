#!/usr/bin/env bash
# Prints what compression saves on rows of services and checks, and the processor time that it takes: the table of results/protocol.md.
# The few files that are measured are compiled as one optimised module, so that the package needs no product for it.
set -euo pipefail
cd "$(dirname "$0")/../.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp scripts/measure/compression.swift "$work/main.swift"
swiftc -O -wmo -swift-version 6 -package-name patina -module-name PatinaProtocol -suppress-warnings -I Sources/CZstd -o "$work/measure" \
    Sources/Core/Basics/{ActorID,Address,ByteReader,ByteWriter,Fingerprint,Hexadecimal,HybridTimestamp,Instant,Random,Value}.swift \
    Sources/Core/Replication/{CellRun,ChangesetCodec,ChangesetWriter,Chunk,PackedKey,RowChange,ValueCodec}.swift \
    Sources/Protocol/Context/Envelope.swift Sources/Protocol/Broadcast/ChunkRoute.swift \
    Sources/Runtime/Compression/{BlockCodec,CompressedFormat,CompressedMessages,CompressionDictionary,CompressionLimits}.swift \
    Sources/Runtime/Compression/{DictionaryTraining,PackedDigits}.swift Tests/Runtime/Compression/DiscoveryRows.swift "$work/main.swift"
"$work/measure"
