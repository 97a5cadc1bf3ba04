import Foundation
import Locks

@testable import RowState

/// A scratch file in memory that counts its reads and can be full.
final class MemoryFile: ScratchFile {
    struct Failure: Error {}

    let state = Mutex((bytes: [UInt8](), readCount: 0, byteLimit: Int.max))

    func read(into bytes: UnsafeMutableRawBufferPointer, at offset: Int64) throws {
        let range = Int(offset)..<Int(offset) + bytes.count
        let part = try self.state.withLock { state in
            guard range.upperBound <= state.bytes.count else { throw Failure() }
            state.readCount += 1
            return unsafe state.bytes.withUnsafeBytes { unsafe copy(UnsafeRawBufferPointer(rebasing: $0[range])) }
        }
        unsafe part.withUnsafeBytes { unsafe bytes.copyMemory(from: $0) }
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws {
        let part = unsafe copy(bytes)
        let range = Int(offset)..<Int(offset) + part.count
        try self.state.withLock { state in
            guard range.upperBound <= state.byteLimit else { throw Failure() }
            state.bytes += zeros(max(range.upperBound - state.bytes.count, 0))
            unsafe state.bytes.withUnsafeMutableBytes { file in
                unsafe part.withUnsafeBytes {
                    unsafe UnsafeMutableRawBufferPointer(rebasing: file[range]).copyMemory(from: $0)
                }
            }
        }
    }
}

/// Returns zeros without a loop over bytes, which is slow in unoptimised tests.
func zeros(_ count: Int) -> [UInt8] {
    unsafe [UInt8](unsafeUninitializedCapacity: count) { bytes, initializedCount in
        if let start = bytes.baseAddress { unsafe memset(start, 0, count) }
        initializedCount = count
    }
}

private func copy(_ bytes: UnsafeRawBufferPointer) -> [UInt8] {
    var copy = zeros(bytes.count)
    unsafe copy.withUnsafeMutableBytes { unsafe $0.copyMemory(from: bytes) }
    return copy
}

/// A key that owns its bytes.
struct Key: Hashable {
    let bytes: [UInt8]
    let hash: UInt64

    func use<Result>(
        _ entry: [UInt8] = [],
        _ body: (RowKey, UnsafeRawBufferPointer) throws -> Result
    ) rethrows -> Result {
        unsafe try self.bytes.withUnsafeBytes { key in
            unsafe try entry.withUnsafeBytes { unsafe try body(RowKey(key, hash: self.hash), $0) }
        }
    }

    /// Calls `body` with the key and two optional bounds.
    func use(
        _ lower: [UInt8]?,
        _ upper: [UInt8]?,
        _ body: (RowKey, UnsafeRawBufferPointer?, UnsafeRawBufferPointer?) throws -> Void
    ) rethrows {
        unsafe try self.use(lower ?? []) { key, first in
            unsafe try (upper ?? []).withUnsafeBytes {
                unsafe try body(key, lower == nil ? nil : first, upper == nil ? nil : $0)
            }
        }
    }
}

extension Key {
    init(_ number: Int) { self.init(bytes: bigEndian(number), hash: UInt64(number) &* 0x9E37_79B9_7F4A_7C15) }
}

func bigEndian(_ number: Int) -> [UInt8] { unsafe withUnsafeBytes(of: UInt32(number).bigEndian) { unsafe Array($0) } }

extension RowStateStore {
    convenience init(budgetBytes: Int = 1 << 20, expiresKeys: Bool = false, file: MemoryFile = MemoryFile()) {
        self.init(subtask: 0, parallelism: 1, budgetBytes: budgetBytes, expiresKeys: expiresKeys) { file }
    }

    func set(_ key: Key, _ entry: [UInt8], _ value: [UInt8]) throws {
        unsafe try key.use(entry) { key, entry in
            unsafe try value.withUnsafeBytes { unsafe try self.put(key, entry, $0) }
        }
    }

    func value(_ key: Key, _ entry: [UInt8]) throws -> [UInt8]? {
        unsafe try key.use(entry) { unsafe try self.get($0, $1).map { unsafe Array($0) } }
    }
}

/// Encodes the pieces that have content.
func chunks(of pieces: [RowStatePiece]) throws -> [[UInt8]] {
    var chunks: [[UInt8]] = []
    for piece in pieces { try piece.content?.encode { chunks.append($0) } }
    return chunks
}
