/// A cache of freed allocations by size, which growing pages reuse without the allocator splitting and merging them.
@safe struct FreePages: ~Copyable {
    /// A list whose allocations each start with the address of the next one.
    @safe private struct List {
        var head: UnsafeMutableRawPointer?
        var count = 0
    }

    /// The number of sizes, which are the multiples of 16 bytes.
    private static var sizeCount: Int { 96 }

    private let lists = UnsafeMutablePointer<List>.allocate(capacity: FreePages.sizeCount)
    private let lengthLimit: Int

    /// Creates a cache that holds less than half a percent of the budget, and less than 5 MiB.
    init(budgetBytes: Int) {
        self.lengthLimit = min(budgetBytes >> 24, 64)
        unsafe self.lists.initialize(repeating: List(), count: Self.sizeCount)
    }

    deinit {
        for size in 0..<Self.sizeCount {
            while unsafe self.lists[size].count > 0 { unsafe self.allocate(size << 4).deallocate() }
        }
        unsafe self.lists.deallocate()
    }

    func allocate(_ byteCount: Int) -> UnsafeMutableRawPointer {
        let size = byteCount >> 4
        guard size < Self.sizeCount, let head = unsafe self.lists[size].head else {
            return .allocate(byteCount: byteCount, alignment: 8)
        }
        unsafe self.lists[size].head = unsafe head.load(as: UnsafeMutableRawPointer?.self)
        unsafe self.lists[size].count -= 1
        return unsafe head
    }

    func free(_ page: Page) {
        let size = page.allocatedBytes >> 4
        guard size < Self.sizeCount, unsafe self.lists[size].count < self.lengthLimit else {
            return unsafe page.address.deallocate()
        }
        unsafe page.address.storeBytes(of: self.lists[size].head, as: UnsafeMutableRawPointer?.self)
        unsafe self.lists[size].head = unsafe page.address
        unsafe self.lists[size].count += 1
    }
}
