internal import CKernels
internal import ConnectorKit
internal import JobPlan

/// The location of an integer result within a key's aggregate state.
enum WholeNumber: Equatable {
    /// An integer stored directly in the word at the given offset.
    case word(Int)
    /// A numeric aggregate state at the given offset, which may also hold a non-integer; see ``WindowLayout``.
    case state(Int)
    /// A rolling window's sum at the given offset.
    case rollingSum(Int)

    /// Returns the integer, or nil if the state is empty, not an integer, or too large.
    @inline(__always)
    func value(_ words: UnsafePointer<UInt64>) -> Int64? {
        switch self {
        case .word(let offset): return unsafe Int64(bitPattern: words[offset])
        case .state(let offset):
            guard unsafe words[offset + 2] == 0, unsafe words[offset + 1] != 0 else { return nil }
            return unsafe Int64(bitPattern: words[offset])
        case .rollingSum(let offset):
            let low = unsafe Int64(bitPattern: words[offset])
            guard unsafe words[offset + 3] == 0, unsafe words[offset + 1] == UInt64(bitPattern: low >> 63) else {
                return nil
            }
            return low
        }
    }
}

extension WindowLayout {
    /// The location of each column's result in a key's states, or nil if any result is not an integer.
    var wholeNumbers: [WholeNumber]? {
        var numbers: [WholeNumber] = []
        for column in self.results {
            switch (column.storage, column.aggregate.function) {
            case (.counter, _), (.distinct, _): numbers.append(.word(column.offset))
            case (.number, .sum), (.number, .min), (.number, .max): numbers.append(.state(column.offset))
            default: return nil
            }
        }
        return numbers
    }
}

/// A fast writer for the JSON lines of one window, which differ only in their group key and integer results.
///
/// The constant text is prepared once per window, and all lines are appended to the sink's block in one call.
@safe
struct RecordLines: ~Copyable {
    private enum Content {
        case group
        case number(WholeNumber)
    }

    /// A constant text fragment and the variable content that follows it.
    private struct Piece {
        let start: Int
        let count: Int
        let content: Content
    }

    private let template: RecordTemplate?
    private var window = FiredWindow()
    private var numbers: [WholeNumber]?
    private var pieces: [Piece] = []
    private var constants = ByteBuffer()
    private var suffixStart = 0

    /// An upper bound on the length of a line in bytes.
    private var lineBytes = 0
    private var lines = ByteBuffer()
    private var counts: [Int] = []

    /// The number of bytes that each wide copy transfers.
    ///
    /// Up to this many bytes may be read and written past the end of the text.
    private static let step = 16

    /// The maximum length of a number or a quoted group key.
    private static let contentBytes = 20

    /// Creates a writer.
    ///
    /// `template` is nil if records must be written individually.
    init(_ template: RecordTemplate?) {
        self.template = template
    }

    /// Prepares to write the lines of a window whose results are at the given locations.
    ///
    /// - Returns: False if this writer cannot produce the window's records.
    mutating func begin(_ window: FiredWindow, _ numbers: [WholeNumber]) -> Bool {
        guard let template = self.template else { return false }
        if self.window == window, self.numbers == numbers { return !self.pieces.isEmpty }
        self.window = window
        self.numbers = numbers
        self.pieces.removeAll(keepingCapacity: true)
        self.constants.removeAll()
        var pieces: [Piece] = []
        var start = 0
        for part in template.parts {
            template.appendPrefix(of: part, to: &self.constants)
            let content: Content
            switch part.source {
            case .windowStart, .windowEnd, .pane:
                let number = part.source == .pane ? window.pane : part.source == .windowEnd ? window.end : window.start
                NumberText.append(number, to: &self.constants)
                continue
            case .group: content = .group
            case .column(let index): content = .number(numbers[index])
            case .element: return false
            }
            pieces.append(Piece(start: start, count: self.constants.count - start, content: content))
            start = self.constants.count
        }
        self.suffixStart = start
        template.appendSuffix(to: &self.constants)
        self.constants.append(UInt8(ascii: "\n"))
        self.lineBytes = self.constants.count + pieces.count * Self.contentBytes
        self.constants.reserve(Self.step)
        self.pieces = pieces
        return !pieces.isEmpty
    }

    /// Appends the output line for one key.
    ///
    /// - Returns: False, without appending anything, if the fast path does not support the key or its results.
    mutating func append(_ key: KeyWords, _ words: UnsafePointer<UInt64>) -> Bool {
        let start = self.lines.count
        self.lines.reserve(self.lineBytes + Self.step)
        var target = unsafe self.lines.end
        let constants = unsafe self.constants.bytes.start
        for index in self.pieces.indices {
            let piece = self.pieces[index]
            unsafe target = Self.copy(constants + piece.start, count: piece.count, to: target)
            switch piece.content {
            case .group:
                guard let end = unsafe Self.write(key, to: target) else { return false }
                unsafe target = end
            case .number(let number):
                guard let value = unsafe number.value(words) else { return false }
                unsafe target = NumberText.write(value, to: target)
            }
        }
        let suffixCount = self.constants.count - self.suffixStart
        unsafe target = Self.copy(constants + self.suffixStart, count: suffixCount, to: target)
        unsafe self.lines.accept(upTo: target)
        self.counts.append(self.lines.count - start)
        return true
    }

    /// Moves the buffered lines to the block.
    mutating func flush(to block: OutputBlock) {
        guard !self.counts.isEmpty else { return }
        let bytes = self.lines.bytes
        unsafe block.append(
            values: UnsafeRawBufferPointer(start: bytes.start, count: bytes.count),
            counts: self.counts,
            timestamp: self.window.end - 1
        )
        self.lines.removeAll()
        self.counts.removeAll(keepingCapacity: true)
    }

    @inline(__always)
    private static func copy(
        _ text: UnsafePointer<UInt8>,
        count: Int,
        to target: UnsafeMutablePointer<UInt8>
    ) -> UnsafeMutablePointer<UInt8> {
        var offset = 0
        while offset < count {
            let bytes = unsafe UnsafeRawPointer(text + offset).loadUnaligned(as: SIMD16<UInt8>.self)
            unsafe UnsafeMutableRawPointer(target + offset).storeBytes(of: bytes, as: SIMD16<UInt8>.self)
            offset &+= Self.step
        }
        return unsafe target + count
    }

    /// Writes a group key that is an integer or a short string that needs no escaping.
    @inline(__always)
    private static func write(
        _ key: KeyWords,
        to target: UnsafeMutablePointer<UInt8>
    ) -> UnsafeMutablePointer<UInt8>? {
        if let integer = key.integer { return unsafe NumberText.write(integer, to: target) }
        guard key.kind & 0xF0 == KeyKind.shortText else { return nil }
        let count = key.count
        let spaces: UInt64 = 0x2020_2020_2020_2020
        let low = key.a | (spaces & ~weir_length_mask_low(count))
        let high = (key.b & weir_length_mask_high(count)) | (spaces & ~weir_length_mask_high(count))
        guard ValueJSON.isPlain(low), ValueJSON.isPlain(high) else { return nil }
        unsafe target.pointee = UInt8(ascii: "\"")
        unsafe key.store(to: UnsafeMutableRawPointer(target + 1))
        unsafe target[count + 1] = UInt8(ascii: "\"")
        return unsafe target + count + 2
    }
}
