internal import CKernels

/// A sorted two-level index of a tree's pages: an array of segments, each with an array of slots.
///
/// The ranges of the slots cover all positions, so there is always at least one slot.
@safe struct PageIndex: ~Copyable {
    /// The address of a slot, which is valid until a slot is inserted or removed.
    struct Place: Comparable {
        var segment: Int
        var index: Int

        static var first: Place { Place(segment: 0, index: 0) }
        /// A place after all slots.
        static var end: Place { Place(segment: .max, index: 0) }

        static func < (left: Place, right: Place) -> Bool { (left.segment, left.index) < (right.segment, right.index) }
    }

    @safe private struct Segment {
        /// The primary sort key (`lead`) of the segment's first slot.
        var lead: UInt64
        var slots: UnsafeMutablePointer<Slot>
        var count: Int32
        var capacity: Int32
    }

    private static var segmentLimit: Int32 { 256 }
    private static var hintCount: Int { 256 }
    private static var prefetchedLineLimit: Int { 16 }

    private var segments = UnsafeMutablePointer<Segment>.allocate(capacity: 1)
    private var segmentCount = 1
    private var segmentCapacity = 1

    /// A cache of recently found or prefetched slots, indexed by the low bits of `lead`.
    ///
    /// Its entries are verified before use.
    private let hints = UnsafeMutablePointer<SIMD2<Int32>>.allocate(capacity: PageIndex.hintCount)

    private(set) var memoryBytes = MemoryLayout<Slot>.stride

    init(_ slot: Slot) {
        unsafe self.segments.initialize(to: Segment(lead: 0, slots: .allocate(capacity: 1), count: 1, capacity: 1))
        unsafe self.segments[0].slots.initialize(to: slot)
        unsafe self.hints.initialize(repeating: .zero, count: Self.hintCount)
    }

    deinit {
        for segment in 0..<self.segmentCount { unsafe self.segments[segment].slots.deallocate() }
        unsafe self.segments.deallocate()
        unsafe self.hints.deallocate()
    }

    subscript(place: Place) -> Slot {
        @inline(__always) unsafeAddress { unsafe UnsafePointer(self.segments[place.segment].slots + place.index) }
        @inline(__always) nonmutating unsafeMutableAddress { unsafe self.segments[place.segment].slots + place.index }
    }

    @inline(__always) func contains(_ place: Place) -> Bool {
        unsafe place.segment < self.segmentCount && place.index < self.segments[place.segment].count
    }

    @inline(__always) func place(after place: Place) -> Place? {
        if unsafe place.index &+ 1 < self.segments[place.segment].count {
            return Place(segment: place.segment, index: place.index &+ 1)
        }
        return place.segment &+ 1 < self.segmentCount ? Place(segment: place.segment &+ 1, index: 0) : nil
    }

    func place(before place: Place) -> Place? {
        if place.index > 0 { return Place(segment: place.segment, index: place.index - 1) }
        guard place.segment > 0 else { return nil }
        return unsafe Place(segment: place.segment - 1, index: Int(self.segments[place.segment - 1].count) - 1)
    }

    // MARK: Searching

    private func hint(for lead: UInt64) -> UnsafeMutablePointer<SIMD2<Int32>> {
        unsafe self.hints + Int(truncatingIfNeeded: lead) & (Self.hintCount - 1)
    }

    private func remember(_ place: Place, for lead: UInt64) {
        unsafe self.hint(for: lead).pointee = SIMD2(
            Int32(truncatingIfNeeded: place.segment),
            Int32(truncatingIfNeeded: place.index)
        )
    }

    private func remembered(for lead: UInt64) -> Place {
        let hint = unsafe self.hint(for: lead).pointee
        return Place(segment: Int(hint.x), index: Int(hint.y))
    }

    @inline(__always) private func starts(_ place: Place, atOrBefore position: Position) -> Bool {
        let lead = self[place].lead
        if lead != position.lead { return lead < position.lead }
        return !self[place].hasTail || self.compareBound(at: place, position) <= 0
    }

    /// Returns whether a position is below the upper bound of a slot's range.
    @inline(__always) func ends(_ place: Place, after position: Position) -> Bool {
        guard let next = self.place(after: place) else { return true }
        return !self.starts(next, atOrBefore: position)
    }

    @inline(never) private func compareBound(at place: Place, _ position: Position) -> Int {
        self[place].lowerBound.compare(position)
    }

    /// Returns the slot whose range contains a position.
    @inline(__always) func place(of position: Position) -> Place {
        let hint = self.remembered(for: position.lead)
        if self.contains(hint), self.starts(hint, atOrBefore: position) {
            guard let next = self.place(after: hint), self.starts(next, atOrBefore: position) else { return hint }
            // Sorted changes continue in the following page.
            if self.ends(next, after: position) {
                self.remember(next, for: position.lead)
                return next
            }
        }
        return self.search(position)
    }

    private func search(_ position: Position) -> Place {
        var place = self.refine(self.estimate(position.lead), position.lead)
        if !self.starts(place, atOrBefore: position) {
            // Several pages start with this `lead`, so their keys and entry keys break the tie.
            let segment = Self.last(near: place.segment + 1) {
                self.starts(Place(segment: $0, index: 0), atOrBefore: position)
            }
            let count = unsafe segment == place.segment ? place.index : Int(self.segments[segment].count)
            place = self.search(position, in: segment, below: count)
        }
        self.remember(place, for: position.lead)
        return place
    }

    /// Searches the first slots of a segment, and overlaps the cache misses for their bounds and for the page.
    private func search(_ position: Position, in segment: Int, below count: Int) -> Place {
        let slots = unsafe self.segments[segment].slots
        var base = Self.last(below: count) { unsafe slots[$0].lead < position.lead }
        var length = count &- base
        while length > 1 {
            let step = (length &+ 11) / 12
            let probeCount = (length &+ step &- 1) / step
            for probe in 1..<probeCount { unsafe weir_prefetch(slots[base &+ probe &* step].tail) }
            let found = Self.last(below: probeCount) {
                self.starts(Place(segment: segment, index: base &+ $0 &* step), atOrBefore: position)
            }
            (base, length) = (base &+ found &* step, min(step, length &- found &* step))
        }
        unsafe Self.prefetchPage(of: slots[base])
        return Place(segment: segment, index: base)
    }

    @inline(__always) private static func prefetchPage(of slot: Slot) {
        guard !slot.isSpilled else { return }
        for line in 0..<min(slot.lineCount, Self.prefetchedLineLimit) {
            unsafe weir_prefetch(slot.page.address + line &* 64)
        }
    }

    /// Returns the last index that satisfies a condition.
    ///
    /// The condition must hold for a non-empty prefix of the indexes.
    @inline(__always) private static func last(below count: Int, where condition: (Int) -> Bool) -> Int {
        var (base, length) = (0, count)
        while length > 1 {
            let half = length &>> 1
            base &+= half & (0 &- (condition(base &+ half) ? 1 : 0))
            length &-= half
        }
        return base
    }

    /// Returns the same as ``last(below:where:)``, but sooner if the result is one of the last two indexes.
    @inline(__always) private static func last(near count: Int, where condition: (Int) -> Bool) -> Int {
        if condition(count &- 1) { return count &- 1 }
        return condition(count &- 2) ? count &- 2 : self.last(below: count &- 2, where: condition)
    }

    /// Returns the last segment that starts at or before `lead`, and estimates the slot by linear interpolation.
    @inline(__always) private func estimate(_ lead: UInt64) -> Place {
        let segments = unsafe self.segments
        let found = Self.last(below: self.segmentCount) { unsafe segments[$0].lead <= lead }
        let segment = unsafe segments[found]
        let end = unsafe found &+ 1 < self.segmentCount ? segments[found &+ 1].lead : .max
        let fraction = Double(Int64((lead &- segment.lead) >> 1)) / (Double(Int64((end &- segment.lead) >> 1)) + 1)
        return Place(segment: found, index: min(Int(fraction * Double(segment.count)), Int(segment.count) &- 1))
    }

    /// Returns the last slot in the estimated segment that starts at or before `lead`.
    @inline(__always) private func refine(_ estimate: Place, _ lead: UInt64) -> Place {
        let segment = unsafe self.segments[estimate.segment]
        var (low, high) = (max(estimate.index &- 4, 0), min(estimate.index &+ 4, Int(segment.count)))
        if unsafe segment.slots[low].lead > lead {
            (low, high) = (0, low)
        } else if high < segment.count, unsafe segment.slots[high].lead <= lead {
            (low, high) = (high, Int(segment.count))
        }
        let slots = unsafe segment.slots + low
        return Place(
            segment: estimate.segment,
            index: low &+ Self.last(below: high &- low) { unsafe slots[$0].lead <= lead }
        )
    }

    /// Prefetches the slots for all `leads` and then their pages, so that the cache misses of each step overlap.
    func prefetch(_ leads: UnsafeBufferPointer<UInt64>) {
        unsafe withUnsafeTemporaryAllocation(of: Place.self, capacity: 32) { places in
            for start in stride(from: 0, to: leads.count, by: 32) {
                let count = min(32, leads.count - start)
                for index in 0..<count {
                    let place = unsafe self.estimate(leads[start &+ index])
                    unsafe places[index] = place
                    let slot = unsafe UnsafeRawPointer(self.segments[place.segment].slots + place.index)
                    for line in -2...1 { unsafe weir_prefetch(slot + (line &* 64 &+ 32)) }
                }
                for index in 0..<count {
                    let place = unsafe self.refine(places[index], leads[start &+ index])
                    unsafe self.remember(place, for: leads[start &+ index])
                    Self.prefetchPage(of: self[place])
                }
            }
        }
    }

    // MARK: Changing

    private mutating func resize(_ segment: Int, capacity: Int32) {
        let old = unsafe self.segments[segment]
        let slots = UnsafeMutablePointer<Slot>.allocate(capacity: Int(capacity))
        unsafe slots.moveInitialize(from: old.slots, count: Int(old.count))
        unsafe old.slots.deallocate()
        unsafe self.segments[segment] = unsafe Segment(
            lead: old.lead,
            slots: slots,
            count: old.count,
            capacity: capacity
        )
        self.memoryBytes += Int(capacity - old.capacity) * MemoryLayout<Slot>.stride
    }

    mutating func insert(_ slot: Slot, after place: Place) {
        let count = unsafe self.segments[place.segment].count
        if unsafe count == self.segments[place.segment].capacity {
            self.resize(place.segment, capacity: count + min(count, 16))
        }
        let target = unsafe self.segments[place.segment].slots + place.index + 1
        unsafe (target + 1).moveInitialize(from: target, count: Int(count) - place.index - 1)
        unsafe target.initialize(to: slot)
        unsafe self.segments[place.segment].count += 1
        if count + 1 == Self.segmentLimit { self.split(place.segment) }
    }

    private mutating func split(_ segment: Int) {
        if self.segmentCount == self.segmentCapacity {
            let segments = UnsafeMutablePointer<Segment>.allocate(capacity: 2 * self.segmentCapacity)
            unsafe segments.moveInitialize(from: self.segments, count: self.segmentCount)
            unsafe self.segments.deallocate()
            unsafe self.segments = unsafe segments
            self.memoryBytes += self.segmentCapacity * MemoryLayout<Segment>.stride
            self.segmentCapacity *= 2
        }
        let half = Self.segmentLimit / 2
        let slots = UnsafeMutablePointer<Slot>.allocate(capacity: Int(half))
        unsafe slots.moveInitialize(from: self.segments[segment].slots + Int(half), count: Int(half))
        self.memoryBytes += Int(half) * MemoryLayout<Slot>.stride
        unsafe self.segments[segment].count = half
        self.resize(segment, capacity: half)
        let target = unsafe self.segments + segment + 1
        unsafe (target + 1).moveInitialize(from: target, count: self.segmentCount - segment - 1)
        unsafe target.initialize(to: Segment(lead: slots[0].lead, slots: slots, count: half, capacity: half))
        self.segmentCount += 1
    }

    /// Removes a slot, which must not be the first, and extends the previous slot's range to cover it.
    mutating func remove(at place: Place) {
        let segment = unsafe self.segments[place.segment]
        guard segment.count > 1 else {
            unsafe segment.slots.deallocate()
            self.memoryBytes -= Int(segment.capacity) * MemoryLayout<Slot>.stride
            self.segmentCount -= 1
            let target = unsafe self.segments + place.segment
            return unsafe target.moveInitialize(from: target + 1, count: self.segmentCount - place.segment)
        }
        let target = unsafe segment.slots + place.index
        unsafe target.moveInitialize(from: target + 1, count: Int(segment.count) - place.index - 1)
        unsafe self.segments[place.segment].count -= 1
        unsafe self.segments[place.segment].lead = unsafe segment.slots[0].lead
        if segment.count + 32 < segment.capacity { self.resize(place.segment, capacity: segment.count) }
    }
}
