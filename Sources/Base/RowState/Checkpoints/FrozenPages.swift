internal import Locks

/// A copy-on-write snapshot of the pages for one checkpoint, which another thread encodes while the store continues to
/// be modified.
///
/// The slots of each tree are in order. A slot without a reference only marks the end of the previous slot's range.
// SAFETY: The store's thread is the only writer, and holds the lock to change a slot or to free what a slot refers to.
// Other threads read slots, pages and tails only under the lock.
@safe final class FrozenPages: FrozenRowState, @unchecked Sendable {
    private struct Shared {
        var file: (any ScratchFile)?
        var isReleased = false
    }

    /// The target size of a chunk in bytes.
    private static var chunkBytes: Int { 256 << 10 }

    let count: Int
    private let slots: UnsafeMutablePointer<Slot>
    private let sections: [(header: ChunkHeader, slots: Range<Int>)]
    private let isWhole: Bool
    private let shared: Mutex<Shared>

    /// Takes ownership of the slots.
    init(
        _ slots: UnsafeMutablePointer<Slot>,
        sections: [(header: ChunkHeader, slots: Range<Int>)],
        isWhole: Bool,
        file: (any ScratchFile)?
    ) {
        unsafe self.slots = unsafe slots
        self.count = sections.last?.slots.upperBound ?? 0
        self.sections = sections
        self.isWhole = isWhole
        self.shared = Mutex(Shared(file: file))
    }

    var memoryBytes: Int { self.count * MemoryLayout<Slot>.stride }

    subscript(index: Int) -> Slot { unsafe self.slots[index] }

    func holds(_ page: Page) -> Bool {
        guard page.frozenIndex < self.count else { return false }
        let slot = unsafe self.slots[page.frozenIndex]
        return unsafe slot.reference != 0 && !slot.isSpilled && slot.page.address == page.address
    }

    /// Replaces the references to pages in memory with references to their flushed copies on disk.
    func useDiskCopies(of pages: [Page], in file: (any ScratchFile)?) {
        self.shared.withLock { shared in
            shared.file = file
            for page in pages { unsafe self.slots[page.frozenIndex].location = page.diskCopy }
        }
    }

    /// Makes any further encoding fail, so that the pages can be freed even if a cancelled checkpoint is still running.
    func release() {
        self.shared.withLock { $0 = Shared(file: nil, isReleased: true) }
        unsafe self.slots.deallocate()
    }

    func encode(_ write: ([UInt8]) throws -> Void) throws {
        var chunk: [UInt8] = []
        for (header, slots) in self.sections {
            for index in slots {
                if chunk.isEmpty { header.append(to: &chunk) }
                try self.appendRecord(index, isLast: index + 1 == slots.upperBound, to: &chunk)
                guard chunk.count >= Self.chunkBytes || index + 1 == slots.upperBound else { continue }
                // A page that was read after the snapshot was released may have been overwritten.
                guard self.shared.withLock({ !$0.isReleased }) else { throw CancellationError() }
                chunk.append(ChunkRecord.end.rawValue)
                try write(chunk)
                chunk.removeAll(keepingCapacity: true)
            }
        }
    }

    private func appendRecord(_ index: Int, isLast: Bool, to chunk: inout [UInt8]) throws {
        var spilled: (location: UInt64, file: any ScratchFile)?
        let isValid = self.shared.withLock { shared in
            guard !shared.isReleased else { return false }
            let slot = unsafe self.slots[index]
            guard slot.reference != 0 else { return true }
            if self.isWhole {
                chunk.append(ChunkRecord.add.rawValue)
            } else {
                chunk.append((isLast ? ChunkRecord.replaceRest : .replace).rawValue)
                ChunkRecord.append(slot.lowerBound, to: &chunk)
                if !isLast { unsafe ChunkRecord.append(self.slots[index + 1].lowerBound, to: &chunk) }
            }
            guard slot.isSpilled else {
                unsafe chunk.append(
                    contentsOf: UnsafeRawBufferPointer(start: slot.page.image, count: 4 + slot.page.count)
                )
                return true
            }
            spilled = shared.file.map { (slot.location, $0) }
            return spilled != nil
        }
        guard isValid else { throw CancellationError() }
        guard let (location, file) = spilled else { return }
        let start = chunk.count
        chunk.append(contentsOf: repeatElement(0, count: ScratchLog.byteCount(at: location)))
        let count = unsafe try chunk.withUnsafeMutableBytes { bytes in
            let image = unsafe UnsafeMutableRawPointer(mutating: RawBytes(UnsafeRawBufferPointer(bytes)).start) + start
            unsafe try ScratchLog.read(location, of: file, into: image)
            return unsafe Int(UInt32(littleEndian: image.loadUnaligned(as: UInt32.self)))
        }
        chunk.removeLast(chunk.count - (start + 4 + count))
    }
}

/// The chunk that holds the header of a checkpoint.
struct FrozenHeader: FrozenRowState {
    let chunk: [UInt8]

    func encode(_ write: ([UInt8]) throws -> Void) throws { try write(self.chunk) }
}
