/// A contiguous buffer of keyed rows, which is the unit of data in exchanges, spill files and sockets.
///
/// | offset | bytes | field of a row                                                               |
/// | -----: | ----: | ---------------------------------------------------------------------------- |
/// |      0 |    16 | the two words of the key, little-endian                                      |
/// |     16 |     4 | length of the key bytes that follow, or 0 if the key fits in its two words   |
/// |     20 |     4 | length of the payload                                                        |
/// |     24 |     – | key bytes, padded to 8; then the payload, padded to 8                        |
///
/// Rows are stored without gaps and start at multiples of 8 bytes.
///
/// Isolation: one owner at a time. Passing the reference transfers ownership, and a batch is never shared.
@safe
public final class RecordBatch {
    /// The type of the payloads in a batch.
    public enum Form: UInt8, Sendable {
        /// The 64-bit columns of an aggregation.
        case integers
        /// Encoded aggregate states.
        case states
        /// One encoded value.
        case value
    }

    public static let headerBytes = 24

    /// The fields that are updated for every appended row.
    ///
    /// They are accessed through a pointer because the exclusivity check on each access to a class field costs more
    /// than appending a row.
    @safe
    @usableFromInline
    struct State {
        @usableFromInline var base: UnsafeMutableRawPointer
        @usableFromInline var capacity: Int
        @usableFromInline var count = 0
        @usableFromInline var rowCount = 0

        init(base: UnsafeMutableRawPointer, capacity: Int) {
            unsafe self.base = base
            self.capacity = capacity
        }
    }

    @usableFromInline let state: UnsafeMutablePointer<State>
    public let form: Form

    public init(form: Form, capacity: Int) {
        precondition(capacity >= Self.headerBytes, "the capacity must be enough for one row")
        self.form = form
        unsafe self.state = .allocate(capacity: 1)
        let base = UnsafeMutableRawPointer.allocate(byteCount: capacity + 16, alignment: 16)
        unsafe self.state.initialize(to: State(base: base, capacity: capacity))
    }

    deinit {
        unsafe self.base.deallocate()
        unsafe self.state.deallocate()
    }

    /// The address of the first row.
    @inlinable public var base: UnsafeMutableRawPointer { unsafe self.state.pointee.base }
    @inlinable public var capacity: Int { unsafe self.state.pointee.capacity }
    /// The total size of the rows in bytes.
    @inlinable public var count: Int { unsafe self.state.pointee.count }
    @inlinable public var rowCount: Int { unsafe self.state.pointee.rowCount }

    /// Returns the size in bytes of a row with the given key and payload lengths.
    @inlinable
    public static func rowBytes(keyBytes: Int, payloadBytes: Int) -> Int {
        Self.headerBytes + ((keyBytes + 7) & ~7) + ((payloadBytes + 7) & ~7)
    }

    @inlinable
    public func hasCapacity(_ rowBytes: Int) -> Bool {
        self.count + rowBytes <= self.capacity
    }

    /// Appends a row's header and key, and returns the address at which to write its payload.
    ///
    /// The caller should check ``hasCapacity(_:)`` first. The batch grows if a row is too large even for an empty
    /// batch.
    @inlinable
    @inline(__always)
    public func append(
        _ a: UInt64,
        _ b: UInt64,
        key: UnsafeRawPointer?,
        keyBytes: Int,
        payloadBytes: Int
    ) -> UnsafeMutableRawPointer {
        let size = Self.rowBytes(keyBytes: keyBytes, payloadBytes: payloadBytes)
        if self.count + size > self.capacity { self.enlarge(to: self.count + size) }
        let row = unsafe self.base + self.count
        unsafe row.storeBytes(of: a, as: UInt64.self)
        unsafe (row + 8).storeBytes(of: b, as: UInt64.self)
        unsafe (row + 16).storeBytes(of: UInt32(keyBytes), as: UInt32.self)
        unsafe (row + 20).storeBytes(of: UInt32(payloadBytes), as: UInt32.self)
        if let key = unsafe key { unsafe (row + Self.headerBytes).copyMemory(from: key, byteCount: keyBytes) }
        unsafe self.state.pointee.count += size
        unsafe self.state.pointee.rowCount += 1
        return unsafe row + Self.headerBytes + ((keyBytes + 7) & ~7)
    }

    public func removeAll() {
        unsafe self.state.pointee.count = 0
        unsafe self.state.pointee.rowCount = 0
    }

    /// Validates the first `byteCount` bytes that the caller has written at ``base``, and makes them the rows of the
    /// batch.
    ///
    /// Throws if the bytes are not exactly `rowCount` complete rows, in which case the batch stays empty.
    public func accept(byteCount: Int, rowCount: Int) throws(RecordRowError) {
        precondition(
            self.count == 0 && (0...self.capacity).contains(byteCount),
            "the batch must be empty and the bytes must fit in it"
        )
        var offset = 0
        var found = 0
        while offset < byteCount {
            let rest = unsafe UnsafeRawBufferPointer(start: self.base + offset, count: byteCount - offset)
            offset += try unsafe RecordRow(checking: rest).size
            found += 1
        }
        guard found == rowCount else { throw .otherCount(expected: rowCount, found: found) }
        unsafe self.state.pointee.count = byteCount
        unsafe self.state.pointee.rowCount = rowCount
    }

    @usableFromInline
    func enlarge(to bytes: Int) {
        let larger = UnsafeMutableRawPointer.allocate(byteCount: bytes + 16, alignment: 16)
        unsafe larger.copyMemory(from: self.base, byteCount: self.count)
        unsafe self.base.deallocate()
        unsafe self.state.pointee.base = larger
        unsafe self.state.pointee.capacity = bytes
    }
}

/// A view of one row in a ``RecordBatch``.
@safe
public struct RecordRow {
    public let base: UnsafeRawPointer

    @inlinable
    public init(_ base: UnsafeRawPointer) {
        unsafe self.base = base
    }

    @inlinable
    public var a: UInt64 { unsafe self.base.load(as: UInt64.self) }

    @inlinable
    public var b: UInt64 { unsafe self.base.load(fromByteOffset: 8, as: UInt64.self) }

    @inlinable
    public var keyBytes: Int { unsafe Int(self.base.load(fromByteOffset: 16, as: UInt32.self)) }

    @inlinable
    public var payloadBytes: Int { unsafe Int(self.base.load(fromByteOffset: 20, as: UInt32.self)) }

    @inlinable
    public var key: UnsafeRawPointer { unsafe self.base + RecordBatch.headerBytes }

    @inlinable
    public var payload: UnsafeRawPointer {
        unsafe self.base + RecordBatch.headerBytes + ((self.keyBytes + 7) & ~7)
    }

    /// Creates a view of the first row in untrusted bytes.
    ///
    /// Throws if the bytes do not contain a complete, aligned row.
    @inlinable
    public init(checking bytes: UnsafeRawBufferPointer) throws(RecordRowError) {
        guard let start = bytes.baseAddress, bytes.count >= RecordBatch.headerBytes else {
            throw .truncatedHeader(byteCount: bytes.count)
        }
        guard UInt(bitPattern: start) & 7 == 0 else { throw .misaligned }
        unsafe self.init(start)
        guard self.size <= bytes.count else { throw .truncatedRow(size: self.size, byteCount: bytes.count) }
    }

    /// The size of the row in bytes, including padding.
    @inlinable
    public var size: Int {
        RecordBatch.rowBytes(keyBytes: self.keyBytes, payloadBytes: self.payloadBytes)
    }
}

/// An error in validating untrusted bytes as rows.
public enum RecordRowError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The bytes end inside a row header.
    case truncatedHeader(byteCount: Int)
    /// The lengths in a row header exceed the remaining bytes.
    case truncatedRow(size: Int, byteCount: Int)
    /// The bytes are not aligned to 8 bytes.
    case misaligned
    /// The number of rows differs from the number that the sender declared.
    case otherCount(expected: Int, found: Int)

    public var description: String {
        switch self {
        case .truncatedHeader(let byteCount):
            "only \(byteCount) bytes remain, which is less than a row header"
        case .truncatedRow(let size, let byteCount):
            "a row declares a size of \(size) bytes, but only \(byteCount) remain"
        case .misaligned:
            "a row is not aligned to 8 bytes"
        case .otherCount(let expected, let found):
            "there are \(found) rows instead of \(expected)"
        }
    }
}
