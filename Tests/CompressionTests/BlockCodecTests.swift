import Compression
import CoreTypes
import Testing

struct BlockCodecTests {
    private func compress(_ bytes: [UInt8], _ method: BlockCompressor.Method) throws -> [UInt8] {
        let compressor = BlockCompressor(method)
        var output = [UInt8](repeating: 0, count: compressor.bound(bytes.count))
        let count = unsafe try bytes.withUnsafeBytes { input in
            unsafe try output.withUnsafeMutableBytes { unsafe try compressor.compress(input, into: $0) }
        }
        return Array(output[..<count])
    }

    /// Decompresses into a buffer of the given size, and checks that nothing is written after it.
    private func decompress(_ bytes: [UInt8], _ codec: BlockCodec, capacity: Int) throws -> [UInt8] {
        var output = [UInt8](repeating: 0xAA, count: capacity + 100)
        defer { #expect(output[capacity...].allSatisfy { $0 == 0xAA }) }
        let count = unsafe try bytes.withUnsafeBytes { input in
            unsafe try output.withUnsafeMutableBytes {
                unsafe try BlockDecompressor().decompress(codec, input, into: .init(rebasing: $0[..<capacity]))
            }
        }
        return Array(output[..<count])
    }

    /// Returns random bytes mixed with repetitions of all short distances and lengths.
    private func sample(count: Int, _ random: inout SplitMix64) -> [UInt8] {
        var bytes: [UInt8] = [0]
        while bytes.count < count {
            let distance = random.next(in: 0..<min(bytes.count, random.next() % 2 == 0 ? 20 : 5_000))
            let isLiteral = random.next() % 3 == 0
            for _ in 0..<random.next(in: 1..<90) {
                bytes.append(isLiteral ? UInt8(truncatingIfNeeded: random.next()) : bytes[bytes.count - 1 - distance])
            }
        }
        return Array(bytes[..<count])
    }

    @Test func `a block is read back, and does not fit in a smaller buffer`() throws {
        var random = SplitMix64(seed: 1)
        let pairs: [(BlockCompressor.Method, BlockCodec)] = [
            (.snappy, .snappy), (.gzip(level: 1), .gzip), (.zstd(level: 1), .zstd),
        ]
        for count in [0, 1, 127, 129, 200, 70_000] {
            let bytes = self.sample(count: count, &random)
            for (method, codec) in pairs {
                let block = try self.compress(bytes, method)

                let isSame = try self.decompress(block, codec, capacity: count) == bytes
                let fitsInLess = count > 0 && (try? self.decompress(block, codec, capacity: count - 1)) != nil

                #expect(isSame && !fitsInLess, "\(codec), \(count) bytes")
            }
        }
    }

    @Test(arguments: [1, 3, 700, 1 << 33] as [UInt64])
    func `a Snappy block of ascending numbers is read back`(step: UInt64) throws {
        var (random, value, bytes) = (SplitMix64(seed: step), UInt64(1) << 50, [UInt8]())
        for _ in 0..<3_000 {
            value += 1 + random.next() % step
            bytes += (0..<8).map { UInt8(truncatingIfNeeded: value >> (8 * $0)) }
        }

        #expect(try self.decompress(self.compress(bytes, .snappy), .snappy, capacity: bytes.count) == bytes)
    }

    @Test func `every framing of a block is recognised`() throws {
        let text = Array("abc".utf8)
        let (raw, gzip) = ([0x30] + text, try self.compress(text, .gzip(level: 6)))
        let hadoop: [UInt8] = [0, 0, 0, 3, 0, 0, 0, 4] + raw
        let frame: [UInt8] = [0x04, 0x22, 0x4D, 0x18, 0x60, 0x40, 0x82, 4, 0, 0, 0] + raw + [0, 0, 0, 0]
        let cases: [(BlockCodec, [UInt8], Int)] = [
            (.gzip, gzip + gzip, 2), (.lz4Raw, raw, 1), (.lz4, raw, 1), (.lz4, hadoop + hadoop, 2), (.lz4, frame, 1),
            (.lz4, [0, 0, 0, 6] + hadoop[4...] + hadoop[4...], 2), (.brotli, [0x0B, 0x01, 0x80] + text + [0x03], 1),
            (.snappy, [6, 8] + text + [0x0B, 3, 0, 0, 0], 2),
        ]

        for (codec, block, copies) in cases {
            let bytes = try self.decompress(block, codec, capacity: 3 * copies)
            let truncated = try? self.decompress(block.dropLast(), codec, capacity: 3 * copies)
            #expect(bytes == (copies == 1 ? text : text + text) && truncated == nil, "\(codec), \(block)")
        }
    }

    @Test func `a damaged Snappy block gives an error or its stated length`() throws {
        var random = SplitMix64(seed: 2)
        let block = try self.compress(self.sample(count: 1_500, &random), .snappy)
        for position in 2..<block.count {
            var damaged = block
            damaged[position] = UInt8(truncatingIfNeeded: random.next())

            let count = try? self.decompress(damaged, .snappy, capacity: 1_500).count

            #expect(count == nil || count == 1_500, "byte \(position)")
        }
    }
}
