import CoreTypes
import Testing

@testable import Compression

@Suite struct StreamDecompressorTests {
    @Test(arguments: CompressionFormat.allCases)
    func `a single member decompresses to its content`(format: CompressionFormat) throws {
        let bytes = Samples.alpha(format)

        let text = try Samples.decompressed(bytes, format)

        #expect(text == Array("alpha\n".utf8))
    }

    @Test(arguments: CompressionFormat.allCases)
    func `a format is recognised by its first bytes`(format: CompressionFormat) {
        let bytes = Samples.alpha(format)

        let sniffed = unsafe bytes.withUnsafeBytes { unsafe CompressionFormat(sniffing: $0) }
        let unknown = unsafe Array("plain text".utf8).withUnsafeBytes { unsafe CompressionFormat(sniffing: $0) }
        let short = unsafe bytes.prefix(2).withUnsafeBytes { unsafe CompressionFormat(sniffing: $0) }

        #expect(sniffed == format)
        #expect(unknown == nil)
        #expect(short == nil)
    }

    @Test(arguments: [
        (CompressionFormat.gzip, [0x1F], true), (.gzip, [0x1F, 0x8B], true), (.gzip, [0x1F, 0x61], false),
        (.zstd, [0x28], true), (.zstd, [0x28, 0xB5, 0x2F], true), (.zstd, [0x28, 0xB5, 0x61], false),
        (.zstd, [0x5F, 0x2A, 0x4D], true), (.zstd, [0x1F], false), (.gzip, [], false),
        (.xz, [0xFD, 0x37, 0x7A, 0x58, 0x5A], true), (.bzip2, Array("BZh9".utf8), true),
        (.bzip2, Array("BZx".utf8), false),
    ])
    func `a partial signature is recognised`(format: CompressionFormat, bytes: [UInt8], isBegun: Bool) {
        #expect(unsafe bytes.withUnsafeBytes { unsafe format.isBegun(by: $0) } == isBegun)
    }

    @Test func `a format is inferred from the file name's extension`() {
        let names = ["a.gz", "b/c.zst", "d.zstd", "e.txt", "gz", "f.xz", "g.bz2", "h.lz4"]

        let found = names.map { CompressionFormat(fileName: $0) }

        #expect(found == [.gzip, .zstd, .zstd, nil, nil, .xz, .bzip2, .lz4])
    }

    @Test(arguments: CompressionFormat.allCases, [1, 2, 7, 1_000])
    func `concatenated members form one stream`(format: CompressionFormat, step: Int) throws {
        let bytes = Samples.alpha(format) + Samples.beta(format) + Samples.alpha(format)

        let text = try Samples.decompressed(bytes, format, step: step)

        #expect(text == Array("alpha\nbeta\nalpha\n".utf8))
    }

    @Test(arguments: [CompressionFormat.gzip, .xz, .bzip2])
    func `zeros after a member are padding`(format: CompressionFormat) throws {
        let bytes = Samples.alpha(format) + [0, 0, 0, 0] + Samples.beta(format) + [0, 0, 0, 0]

        let text = try Samples.decompressed(bytes, format)

        #expect(text == Array("alpha\nbeta\n".utf8))
    }

    @Test(arguments: CompressionFormat.allCases)
    func `a stream that does not end at a member boundary is truncated`(format: CompressionFormat) {
        let bytes = Samples.alpha(format) + Samples.beta(format)
        let complete = [0, Samples.alpha(format).count, bytes.count]

        for length in 0...bytes.count {
            let failure = Samples.failure(Array(bytes[0..<length]), format)
            #expect(failure == (complete.contains(length) ? nil : .truncated(offset: Int64(length))))
        }
    }

    @Test(arguments: CompressionFormat.allCases)
    func `corruption never changes the content undetected`(format: CompressionFormat) {
        let original = Samples.alpha(format)

        for position in original.indices {
            var bytes = original
            bytes[position] ^= 0x55
            switch Samples.failure(bytes, format) {
            case nil: #expect((try? Samples.decompressed(bytes, format)) == Array("alpha\n".utf8))
            case .corrupt(let offset, _)?: #expect((0...Int64(bytes.count)).contains(offset))
            case .truncated?: continue
            // A corrupt header may declare any window size.
            case .needsMemory? where format == .xz: continue
            case .unsupported? where format == .zstd: continue
            case .tooLarge?, .outOfMemory?, .needsMemory?, .unsupported?:
                Issue.record("byte \(position) gave a wrong kind of error")
            }
        }
    }

    @Test func `text that starts like bzip2 is not mistaken for it`() {
        let sniffed = unsafe Array("BZh9 is a code".utf8).withUnsafeBytes { unsafe CompressionFormat(sniffing: $0) }

        #expect(sniffed == nil)
    }

    /// The sample was written by `xz --lzma2=dict=512MiB`, so its header declares a window of that size.
    @Test func `a window beyond the limit is refused before it is allocated`() {
        let bytes = Samples.largeWindow

        #expect(Samples.failure(bytes, .xz).map { "\($0)" }?.contains("the limit is 256 MiB") == true)
    }

    @Test(arguments: CompressionFormat.allCases)
    func `text after the last member is reported as corruption`(format: CompressionFormat) {
        let bytes = Samples.alpha(format) + Array("and something else".utf8)

        let failure = Samples.failure(bytes, format)

        guard case .corrupt? = failure else {
            Issue.record("expected damage, got \(String(describing: failure))")
            return
        }
    }
}

/// Two lines of text, compressed by each format's own tool.
enum Samples {
    static func alpha(_ format: CompressionFormat) -> [UInt8] {
        switch format {
        case .gzip: self.bytes("1f8b08000000000004034bcc29c848e40200ec6e609f06000000")
        case .zstd: self.bytes("28b52ffd0448310000616c7068610a52c07740")
        case .xz:
            self.bytes(
                "fd377a585a000004e6d6b4460200210116000000742fe5a3010005616c7068610a000000cdab3e32"
                    + "b8999df200011e06c12fa41d1fb6f37d010000000004595a"
            )
        case .bzip2:
            self.bytes(
                "425a683931415926535911bb3195000001418000102044400020002183419a09698e2ee48a70a120"
                    + "2376632a"
            )
        case .lz4: self.bytes("04224d186440a706000080616c7068610a00000000b8bc6816")
        }
    }

    static func beta(_ format: CompressionFormat) -> [UInt8] {
        switch format {
        case .gzip: self.bytes("1f8b08000000000004034b4a2d49e4020075a7e3e605000000")
        case .zstd: self.bytes("28b52ffd0448290000626574610a508d18dd")
        case .xz:
            self.bytes(
                "fd377a585a000004e6d6b4460200210116000000742fe5a3010004626574610a00000000210d609d"
                    + "477a071800011d05b82d80af1fb6f37d010000000004595a"
            )
        case .bzip2:
            self.bytes(
                "425a68393141592653597f980fb2000001418000103200040020002183419a085c71772453850907"
                    + "f980fb20"
            )
        case .lz4: self.bytes("04224d186440a705000080626574610a00000000690507fc")
        }
    }

    static let largeWindow = Self.bytes(
        "fd377a585a000004e6d6b44602002101220000008240acdc010005616c7068610a000000cdab3e32"
            + "b8999df200011e06c12fa41d1fb6f37d010000000004595a"
    )

    static func failure(_ bytes: [UInt8], _ format: CompressionFormat) -> CompressionError? {
        do throws(CompressionError) {
            _ = try self.decompressed(bytes, format)
            return nil
        } catch {
            return error
        }
    }

    /// Decompresses a whole stream, `step` bytes of input and of output at a time.
    static func decompressed(
        _ bytes: [UInt8],
        _ format: CompressionFormat,
        step: Int = 1_000
    ) throws(CompressionError) -> [UInt8] {
        var decompressor = try StreamDecompressor(format)
        var result: [UInt8] = []
        var position = 0
        let space = UnsafeMutableRawBufferPointer.allocate(byteCount: step, alignment: 1)
        defer { unsafe space.deallocate() }
        while true {
            let input = Array(bytes[position..<min(bytes.count, position + step)])
            let progress = try unsafe input.withUnsafeBufferPointer { input throws(CompressionError) in
                try unsafe decompressor.decompress(UnsafeRawBufferPointer(input), into: space)
            }
            position += progress.consumedCount
            unsafe result.append(contentsOf: space[0..<progress.producedCount])
            if position == bytes.count && progress.producedCount == 0 { break }
        }
        try decompressor.finish()
        return result
    }

    private static func bytes(_ hexadecimal: String) -> [UInt8] {
        let digits = hexadecimal.compactMap(\.hexDigitValue)
        return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
    }
}
