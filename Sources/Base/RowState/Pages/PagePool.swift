internal import MemoryShare

/// The pool of memory and scratch file space shared by all trees of a state store.
@safe final class PagePool {
    /// The initial page split threshold, which applies while the index is small.
    static var basePageBytes: Int { 512 }
    private static var pageByteLimit: Int { 1 << 20 }
    private static var allocatorOverheadBytes: Int { 16 }

    /// The budget while the node has enough memory, which also determines the size of the pages.
    private let plannedBytes: Int
    private let makeScratchFile: () throws -> any ScratchFile
    @exclusivity(unchecked) private(set) var log: ScratchLog?

    /// The size above which a page is split.
    @exclusivity(unchecked) private(set) var splitBytes = PagePool.basePageBytes
    /// A fixed override for `splitBytes`, which lets tests build large trees from little data.
    var fixedSplitBytes: Int? { didSet { self.addIndexBytes(0) } }

    @exclusivity(unchecked) private(set) var memoryBytes = 0
    @exclusivity(unchecked) private var pageBytes = 0
    @exclusivity(unchecked) private var indexBytes = 0
    @exclusivity(unchecked) private var logBytes = 0

    /// The snapshot of the checkpoint in progress, if any.
    @exclusivity(unchecked) private var snapshot: FrozenPages?
    @exclusivity(unchecked) private var hasSnapshot = false
    /// The snapshot indexes of in-memory pages that are kept only for the snapshot.
    private var retired: [Int32] = []
    @exclusivity(unchecked) private var retiredBytes = 0
    private var retiredTails: [Slot] = []

    /// The size above which such pages are spilled even within the budget, or `.max` after that has failed.
    @exclusivity(unchecked) var retiredByteLimit = 16 << 20
    /// Whether the budget has ever been exceeded, so that the trees may refer to the scratch file.
    var hasOverflowed = false

    private let freePages: FreePages

    init(budgetBytes: Int, makeScratchFile: @escaping () throws -> any ScratchFile) {
        self.plannedBytes = max(budgetBytes, 1024)
        self.freePages = FreePages(budgetBytes: budgetBytes)
        self.makeScratchFile = makeScratchFile
    }

    var budgetBytes: Int { MemoryShare.scaled(self.plannedBytes) }

    /// Whether pages must be evicted.
    ///
    /// Pages can always use an eighth of the budget, regardless of the size of the index.
    var isFull: Bool { unsafe self.memoryBytes > self.budgetBytes && self.hasEvictablePages }

    var hasEvictablePages: Bool { unsafe self.pageBytes > self.budgetBytes >> 3 }

    /// Records a change in the size of the index, and adjusts the page size.
    ///
    /// The page size doubles for each 1/32 of the budget that the index uses above 5/32. The index therefore grows only
    /// with the logarithm of the state.
    func addIndexBytes(_ byteCount: Int) {
        unsafe self.indexBytes += byteCount
        unsafe self.memoryBytes += byteCount
        let doublings = unsafe min(max(self.indexBytes / (self.plannedBytes / 32) - 5, 0), 20)
        unsafe self.splitBytes = self.fixedSplitBytes ?? min(Self.basePageBytes << doublings, Self.pageByteLimit)
    }

    // MARK: Pages

    /// Returns an empty page with capacity for `count` bytes.
    func allocate(_ count: Int) -> Page {
        let byteCount = (Page.headerBytes + count + 15) & ~15
        let page = unsafe Page(address: self.freePages.allocate(byteCount))
        page.diskCopy = 0
        page.frozenIndex = 0
        page.allocatedBytes = byteCount
        page.count = 0
        unsafe self.pageBytes += byteCount + Self.allocatorOverheadBytes
        unsafe self.memoryBytes += byteCount + Self.allocatorOverheadBytes
        return page
    }

    func free(_ page: Page) {
        unsafe self.pageBytes -= page.allocatedBytes + Self.allocatorOverheadBytes
        unsafe self.memoryBytes -= page.allocatedBytes + Self.allocatorOverheadBytes
        self.freePages.free(page)
    }

    func copy(_ page: Page, capacity: Int) -> Page {
        let copy = self.allocate(capacity)
        unsafe copy.content.copyMemory(from: page.content, byteCount: page.count)
        copy.count = page.count
        return copy
    }

    /// Returns whether a page can be modified without any bookkeeping.
    @inline(__always) func isPrivate(_ page: Page) -> Bool {
        unsafe page.diskCopy == 0 && !(self.hasSnapshot && self.isFrozen(page))
    }

    private func isFrozen(_ page: Page) -> Bool { unsafe self.snapshot?.holds(page) ?? false }

    /// Returns a writable version of a page, copying it if the snapshot still needs the original.
    func makePrivate(_ page: Page) -> Page {
        guard self.isFrozen(page) else {
            if page.diskCopy != 0 { unsafe self.log?.release(page.diskCopy) }
            page.diskCopy = 0
            return page
        }
        let copy = self.copy(page, capacity: page.count)
        self.discard(page)
        return copy
    }

    /// Removes a page from memory and from the scratch file.
    func discard(_ page: Page) {
        let location = page.diskCopy
        self.drop(page)
        if location != 0 { unsafe self.log?.release(location) }
    }

    /// Frees a page, or hands it over to the snapshot.
    private func drop(_ page: Page) {
        guard self.isFrozen(page) else { return self.free(page) }
        if page.diskCopy != 0 { unsafe self.log?.pin(page.diskCopy) }
        self.retired.append(Int32(page.frozenIndex))
        unsafe self.retiredBytes += page.allocatedBytes + Self.allocatorOverheadBytes
    }

    func discardTail(of slot: Slot) {
        guard slot.hasTail else { return }
        guard unsafe !self.hasSnapshot else { return self.retiredTails.append(slot) }
        self.addIndexBytes(-slot.tailBytes)
        unsafe slot.tail?.deallocate()
    }

    // MARK: Spilling

    /// Reads a spilled page into memory.
    func load(_ location: UInt64) throws(RowStateError) -> Page {
        let page = self.allocate(ScratchLog.byteCount(at: location) - 4)
        do { unsafe try self.log?.read(location, into: page.image) } catch {
            self.free(page)
            throw error
        }
        page.diskCopy = location
        return page
    }

    private func append(_ page: Page) throws(RowStateError) -> UInt64 {
        let log: ScratchLog
        do { log = unsafe try self.log ?? ScratchLog(self.makeScratchFile(), budgetBytes: self.budgetBytes) } catch {
            throw .scratchFile("\(error)")
        }
        if unsafe self.log == nil { unsafe self.log = log }
        let location = try log.append(page)
        unsafe self.memoryBytes += log.memoryBytes - self.logBytes
        unsafe self.logBytes = log.memoryBytes
        return location
    }

    /// Advances the eviction sweep over one slot, and returns whether its page was evicted from memory.
    ///
    /// The sweep also compacts the scratch file, so no map from locations to slots is needed.
    @inline(__always) func sweep(_ slot: inout Slot, _ log: ScratchLog?) throws(RowStateError) -> Bool {
        if slot.isSpilled {
            if let log, log.isSparse(slot.location) { slot.location = try self.move(slot.location) }
            return false
        }
        let page = slot.page
        if let log, page.diskCopy != 0, log.isSparse(page.diskCopy) {
            log.release(page.diskCopy)
            page.diskCopy = 0
        }
        guard slot.reference & Slot.used == 0 else {
            slot.reference &= ~Slot.used
            return false
        }
        if page.diskCopy == 0 { page.diskCopy = try self.append(page) }
        slot.location = page.diskCopy
        self.drop(page)
        return true
    }

    private func move(_ location: UInt64) throws(RowStateError) -> UInt64 {
        let page = try self.load(location)
        defer { self.free(page) }
        let moved = try self.append(page)
        unsafe self.log?.release(location)
        return moved
    }

    // MARK: Snapshots

    /// Protects the pages of a snapshot until it ends.
    ///
    /// The log must have been flushed.
    func begin(_ snapshot: FrozenPages) {
        for index in 0..<snapshot.count {
            let slot = snapshot[index]
            if slot.isSpilled {
                unsafe self.log?.pin(slot.location)
            } else if slot.reference != 0 {
                slot.page.frozenIndex = index
            }
        }
        unsafe (self.snapshot, self.hasSnapshot) = (snapshot, true)
        unsafe self.memoryBytes += snapshot.memoryBytes
    }

    /// Whether the pages kept only for the snapshot use enough memory to be worth spilling.
    var shouldSpillRetired: Bool { unsafe self.retiredBytes > self.budgetBytes >> 5 }

    /// Limits the memory that a slow checkpoint adds, which could otherwise equal the size of the state.
    @inline(__always) func limitRetired() {
        guard unsafe self.retiredBytes > self.retiredByteLimit else { return }
        // The pages fit in the budget, so a full disk must not fail the job.
        do { try self.spillRetired() } catch { unsafe self.retiredByteLimit = .max }
    }

    /// Spills the pages that are kept only for the snapshot to the scratch file.
    func spillRetired() throws(RowStateError) {
        guard let snapshot = unsafe self.snapshot else { return }
        let pages = self.retired.map { snapshot[Int($0)].page }
        for page in pages where page.diskCopy == 0 {
            page.diskCopy = try self.append(page)
            unsafe self.log?.pin(page.diskCopy)
            unsafe self.log?.release(page.diskCopy)
        }
        unsafe try self.log?.flush()
        unsafe snapshot.useDiskCopies(of: pages, in: self.log?.file)
        for page in pages { self.free(page) }
        self.retired.removeAll(keepingCapacity: true)
        unsafe self.retiredBytes = 0
    }

    func endSnapshot() {
        guard let snapshot = unsafe self.snapshot else { return }
        let pages = self.retired.map { snapshot[Int($0)].page }
        unsafe self.memoryBytes -= snapshot.memoryBytes
        snapshot.release()
        unsafe (self.snapshot, self.hasSnapshot) = (nil, false)
        for page in pages { self.free(page) }
        for slot in self.retiredTails { self.discardTail(of: slot) }
        unsafe (self.retired, self.retiredTails, self.retiredBytes) = ([], [], 0)
        unsafe self.log?.unpinAll()
        guard !self.hasOverflowed else { return }
        unsafe self.memoryBytes -= self.logBytes
        unsafe (self.log, self.logBytes) = (nil, 0)
    }
}
