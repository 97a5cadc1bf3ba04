internal import ConnectorKit

/// The records of one poll, in the form in which they travel between nodes.
///
/// Each record has its position, split, exceeded limit and length as little-endian numbers, and then its bytes.
@safe
final class RecordPage {
    private static let headerBytes: Int = 20

    private let memory: UnsafeMutableRawBufferPointer
    private var offset: Int = 0

    init(_ bytes: [UInt8]) {
        unsafe self.memory = .allocate(byteCount: bytes.count, alignment: 16)
        unsafe bytes.withUnsafeBytes { [memory] in unsafe memory.copyMemory(from: $0) }
    }

    deinit { unsafe self.memory.deallocate() }

    static func bytes(of block: MessageBlock) -> [UInt8] {
        var total = 0
        for index in 0..<block.count { unsafe total += Self.headerBytes + (block[index].value?.count ?? 0) }
        return unsafe [UInt8](unsafeUninitializedCapacity: total) { storage, count in
            guard var next = UnsafeMutableRawBufferPointer(storage).baseAddress else { return }
            for index in 0..<block.count {
                let message = block[index]
                let length = unsafe message.value?.count ?? 0
                unsafe next.storeBytes(of: message.position.littleEndian, as: Int64.self)
                unsafe next.storeBytes(of: UInt32(message.split).littleEndian, toByteOffset: 8, as: UInt32.self)
                unsafe next.storeBytes(of: message.exceededLimit.littleEndian, toByteOffset: 12, as: Int32.self)
                unsafe next.storeBytes(of: UInt32(length).littleEndian, toByteOffset: 16, as: UInt32.self)
                unsafe next += Self.headerBytes
                if let start = unsafe message.value?.baseAddress {
                    unsafe next.copyMemory(from: start, byteCount: length)
                }
                unsafe next += length
            }
            count = total
        }
    }

    var isAtEnd: Bool { unsafe self.offset == self.memory.count }

    /// Appends records until the block is full, and returns false if the page is malformed.
    ///
    /// `splits` maps the sender's indices to the block's. The bytes are valid as long as the page.
    func move(into block: MessageBlock, splits: [Int]) -> Bool {
        let memory = unsafe UnsafeRawBufferPointer(self.memory)
        var offset = self.offset
        defer { self.offset = offset }
        while offset < memory.count, !block.isFull {
            let start = offset + Self.headerBytes
            guard start <= memory.count else { return false }
            let position = unsafe Int64(littleEndian: memory.loadUnaligned(fromByteOffset: offset, as: Int64.self))
            let split = unsafe UInt32(littleEndian: memory.loadUnaligned(fromByteOffset: offset + 8, as: UInt32.self))
            let limit = unsafe Int32(littleEndian: memory.loadUnaligned(fromByteOffset: offset + 12, as: Int32.self))
            let length = unsafe UInt32(littleEndian: memory.loadUnaligned(fromByteOffset: offset + 16, as: UInt32.self))
            guard Int(length) <= memory.count - start, Int(split) < splits.count, position >= 0, position < .max else {
                return false
            }
            offset = start + Int(length)
            var message = unsafe StreamMessage(
                value: UnsafeRawBufferPointer(rebasing: memory[start..<offset]),
                key: nil,
                timestamp: nil,
                position: position,
                split: splits[Int(split)]
            )
            message.exceededLimit = limit
            block.append(message)
        }
        return true
    }
}
