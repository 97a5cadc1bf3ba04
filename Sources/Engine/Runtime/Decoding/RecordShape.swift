internal import CKernels

/// A cache of the previous record's keys, in order and exactly as written.
///
/// Records from the same source usually repeat the same keys.
///
/// A token is the text from the end of the previous value, or the start of the record, up to the next value: the comma,
/// key, colon and whitespace. It has been validated once, so identical bytes need no further parsing.
@safe
struct RecordShape: ~Copyable {
    /// The maximum length of a cached token.
    static let tokenLimit = 32

    /// The maximum number of cached fields.
    static let fieldLimit = 64

    private struct Token {
        /// A mask with one bit set for each byte of the token.
        ///
        /// An empty entry has a length of 0.
        var mask: UInt32 = 0
        var count: Int32 = 0
        var slot: Int32 = 0
        /// The offset of the first quote in the token.
        var quote: Int32 = 0
    }

    /// The number of fields in the previous record, or 0 if not all of its keys are cached.
    private(set) var fieldCount = 0

    private let texts: UnsafeMutablePointer<UInt8>
    private let tokens: UnsafeMutablePointer<Token>

    init() {
        unsafe self.texts = .allocate(capacity: Self.fieldLimit * Self.tokenLimit)
        unsafe self.texts.initialize(repeating: 0, count: Self.fieldLimit * Self.tokenLimit)
        unsafe self.tokens = .allocate(capacity: Self.fieldLimit)
        unsafe self.tokens.initialize(repeating: Token(), count: Self.fieldLimit)
    }

    deinit {
        unsafe self.texts.deallocate()
        unsafe self.tokens.deallocate()
    }

    /// Returns the length of the cached key text for field `index` if that text occurs at `offset`, and 0 otherwise.
    @inline(__always)
    func match(_ index: Int, _ text: Bytes, at offset: Int) -> Int {
        guard index < Self.fieldLimit else { return 0 }
        let token = unsafe self.tokens[index]
        let equal = unsafe weir_equal_mask(text.start + offset, self.texts + index &* Self.tokenLimit)
        return equal & token.mask == token.mask ? Int(token.count) : 0
    }

    /// Returns whether the cached key text for field `index` occurs at `offset`, which must be inside `text`.
    @inline(__always)
    func isToken(_ index: Int, _ text: Bytes, at offset: Int) -> Bool {
        let mask = unsafe self.tokens[index].mask
        return unsafe weir_equal_mask(text.start + offset, self.texts + index &* Self.tokenLimit) & mask == mask
    }

    /// Returns the length of a field's cached key text, including punctuation.
    @inline(__always)
    func tokenCount(_ index: Int) -> Int { Int(unsafe self.tokens[index].count) }

    /// Returns the offset of the first quote in a field's cached key text.
    @inline(__always)
    func quote(_ index: Int) -> Int { Int(unsafe self.tokens[index].quote) }

    /// Marks the end of a record whose `fieldCount` keys are now all cached.
    mutating func end(fieldCount: Int) {
        self.fieldCount = 0
        guard fieldCount <= Self.fieldLimit else { return }
        for index in 0..<fieldCount where unsafe self.tokens[index].count == 0 { return }
        self.fieldCount = fieldCount
    }

    /// Returns the output slot that the extractor cached for the field at `index`.
    @inline(__always)
    func slot(_ index: Int) -> Int { Int(unsafe self.tokens[index].slot) }

    /// Caches the key text of field `index`, whose first quote is at offset `quote`.
    mutating func remember(_ index: Int, _ token: Bytes, quote: Int, slot: Int) {
        guard index < Self.fieldLimit else { return }
        guard token.count <= Self.tokenLimit else {
            unsafe self.tokens[index] = Token()
            self.fieldCount = 0
            return
        }
        let storage = unsafe self.texts + index &* Self.tokenLimit
        unsafe storage.update(from: token.start, count: token.count)
        let mask = UInt32.max >> UInt32(Self.tokenLimit - token.count)
        unsafe self.tokens[index] = Token(
            mask: mask,
            count: Int32(token.count),
            slot: Int32(slot),
            quote: Int32(quote)
        )
    }
}
