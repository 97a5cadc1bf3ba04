internal import JobsCore
internal import CoreTypes
internal import WireFormat

/// The 60-byte header of every frame that the workers of a job exchange, with little-endian numbers.
///
/// | offset | bytes | field                                                                          |
/// | -----: | ----: | ------------------------------------------------------------------------------ |
/// |      0 |     2 | `WX`                                                                           |
/// |      2 |     1 | ``version``                                                                    |
/// |      3 |     1 | ``Kind``                                                                       |
/// |      4 |     4 | form of a batch                                                                |
/// |      8 |     8 | region; frames of an earlier region are rejected                               |
/// |     16 |     4 | worker index of the sender, or ``mergedCount``                                 |
/// |     20 |     4 | channel: the index of the receiving subtask, or ``StreamShare/channel(_:to:from:)`` |
/// |     24 |     4 | number of rows of a batch                                                      |
/// |     28 |     4 | bytes: size of the following batch, of a window, or of the credit returned     |
/// |     32 |     8 | time: start of a slice, watermark, clock or checkpoint of a ``StreamElement``  |
/// |     40 |    16 | token of the job                                                               |
/// |     56 |     4 | size of the following batch if it is compressed with zstd; otherwise 0         |
struct ExchangeFrame: Hashable {
    enum Kind: UInt8 {
        /// The first frame of a connection, sent by the side that opened it.
        case join = 1
        /// A flow-control grant, which tells the sender how many bytes may be in flight on a channel.
        case window
        case batch
        /// The receiver has consumed the given number of bytes.
        case taken
        /// The channel has ended.
        case end

        // The frame kinds used by streams. See ``StreamElement``.
        case slice
        case timed
        case watermark
        case idle
        case tick
        case barrier
        /// An ``EncodedBatch``, whose row count is stored in the time field.
        case external
        /// A ``StreamNotice``. The merged count is 0 for a resumption, and otherwise the frontier's rank plus 1.
        case notice

        /// Whether the frame header is followed by row data.
        var hasRows: Bool {
            switch self {
            case .batch, .slice, .timed, .external: true
            case .join, .window, .taken, .end, .watermark, .idle, .tick, .notice, .barrier: false
            }
        }
    }

    static let byteCount = 60
    static let version: UInt8 = 3
    private static let magic = UInt16(UInt8(ascii: "W")) | UInt16(UInt8(ascii: "X")) << 8

    let kind: Kind
    var form = RecordBatch.Form.integers
    let region: RegionNumber
    private(set) var sender: Int
    var channel = 0
    var rowCount = 0
    var payloadBytes = 0
    var time: Int64 = 0
    let token: JobToken
    var compressedBytes = 0

    /// The ``StreamElement/mergedCount`` of a slice.
    ///
    /// It replaces the sender, which no release reads from a slice, and is marked by the field's highest bit.
    var mergedCount: Int {
        get { max(0, self.sender - Self.mergedFlag) }
        set { self.sender = Self.mergedFlag + min(newValue, Self.mergedFlag - 1) }
    }

    private static let mergedFlag = 1 << 31

    /// Writes the header to a buffer of ``byteCount`` bytes.
    func write(to bytes: UnsafeMutableRawBufferPointer) {
        unsafe bytes.store(Self.magic, at: 0)
        unsafe bytes.store(Self.version, at: 2)
        unsafe bytes.store(self.kind.rawValue, at: 3)
        unsafe bytes.store(UInt32(self.form.rawValue), at: 4)
        unsafe bytes.store(UInt64(self.region.rawValue), at: 8)
        unsafe bytes.store(UInt32(self.sender), at: 16)
        unsafe bytes.store(UInt32(self.channel), at: 20)
        unsafe bytes.store(UInt32(self.rowCount), at: 24)
        unsafe bytes.store(UInt32(self.payloadBytes), at: 28)
        unsafe bytes.store(self.time, at: 32)
        unsafe bytes.store(self.token.high, at: 40)
        unsafe bytes.store(self.token.low, at: 48)
        unsafe bytes.store(UInt32(self.compressedBytes), at: 56)
    }

    /// Reads a header from ``byteCount`` bytes, and throws if it is malformed or belongs to another job.
    init(from bytes: UnsafeRawBufferPointer, token: JobToken) throws(ExchangeError) {
        guard unsafe bytes.load(UInt16.self, at: 0) == Self.magic else { throw .garbage }
        guard unsafe bytes.load(UInt8.self, at: 2) == Self.version else { throw .otherVersion }
        let (form, region) = unsafe (bytes.load(UInt32.self, at: 4), bytes.load(UInt64.self, at: 8))
        guard let kind = unsafe Kind(rawValue: bytes.load(UInt8.self, at: 3)), form <= UInt8.max,
            let recordForm = RecordBatch.Form(rawValue: UInt8(truncatingIfNeeded: form)), region <= UInt32.max
        else { throw .garbage }
        self.token = unsafe JobToken(high: bytes.load(UInt64.self, at: 40), low: bytes.load(UInt64.self, at: 48))
        guard self.token == token else { throw .otherJob }
        self.kind = kind
        self.form = recordForm
        self.region = RegionNumber(rawValue: Int(region))
        self.sender = unsafe Int(bytes.load(UInt32.self, at: 16))
        self.channel = unsafe Int(bytes.load(UInt32.self, at: 20))
        self.rowCount = unsafe Int(bytes.load(UInt32.self, at: 24))
        self.payloadBytes = unsafe Int(bytes.load(UInt32.self, at: 28))
        self.time = unsafe bytes.load(Int64.self, at: 32)
        self.compressedBytes = unsafe Int(bytes.load(UInt32.self, at: 56))
        guard self.compressedBytes == 0 || self.compressedBytes < self.payloadBytes else { throw .garbage }
    }

    init(_ kind: Kind, region: RegionNumber, sender: Int, channel: Int = 0, payloadBytes: Int = 0, token: JobToken) {
        self.kind = kind
        self.region = region
        self.sender = sender
        self.channel = channel
        self.payloadBytes = payloadBytes
        self.token = token
    }
}

extension UnsafeMutableRawBufferPointer {
    fileprivate func store(_ number: some FixedWidthInteger & BitwiseCopyable, at offset: Int) {
        unsafe self.storeBytes(of: number.littleEndian, toByteOffset: offset, as: type(of: number))
    }
}

extension UnsafeRawBufferPointer {
    fileprivate func load<Number: FixedWidthInteger & BitwiseCopyable>(_ type: Number.Type, at offset: Int) -> Number {
        unsafe Number(littleEndian: self.loadUnaligned(fromByteOffset: offset, as: type))
    }
}

/// A secret of 16 random bytes shared only by the workers of one job.
package struct JobToken: Hashable, Sendable {
    package let high: UInt64
    package let low: UInt64

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    /// Parses 32 hexadecimal digits, or returns nil for any other text.
    package init?(_ text: String) {
        let digits = Array(text.utf8)
        guard digits.count == 32, digits.allSatisfy({ $0 != UInt8(ascii: "+") && $0 != UInt8(ascii: "-") }),
            let high = UInt64(text.prefix(16), radix: 16), let low = UInt64(text.suffix(16), radix: 16)
        else { return nil }
        self.init(high: high, low: low)
    }

    package var text: String {
        [self.high, self.low].map { number in
            let digits = String(number, radix: 16)
            return String(repeating: "0", count: 16 - digits.count) + digits
        }.joined()
    }
}

/// An error that ends a connection between workers.
enum ExchangeError: Error, Hashable, CustomStringConvertible {
    case garbage
    case otherVersion
    case otherJob
    case unknownRegion(RegionNumber)
    case unexpected(ExchangeFrame.Kind)
    case unknownChannel(Int)
    case tooLarge(byteCount: Int, limit: Int)
    case windowExceeded(byteCount: Int)
    case rows(RecordRowError)
    case compression(String)
    case broken(String)

    /// Whether the connection was lost, as opposed to carrying invalid data.
    var isBreak: Bool { if case .broken = self { true } else { false } }

    var description: String {
        switch self {
        case .garbage: "the received data does not follow the worker protocol"
        case .otherVersion: "the peer uses another version of the protocol; run the same version of weir on all nodes"
        case .otherJob: "the received data belongs to another job"
        case .unknownRegion(let region):
            "the received data belongs to attempt \(region.rawValue), which is not running here"
        case .unexpected(let kind): "a frame of kind '\(kind)' is not expected at this point"
        case .unknownChannel(let channel): "this worker has no channel \(channel)"
        case .tooLarge(let byteCount, let limit): "a batch declares \(byteCount) bytes, but the limit is \(limit)"
        case .windowExceeded(let byteCount): "\(byteCount) bytes exceed the flow-control window"
        case .rows(let error): "a batch is malformed: \(error)"
        case .compression(let reason): "a batch cannot be decompressed: \(reason)"
        case .broken(let reason): reason
        }
    }
}
