import CoreTypes
import Testing

@testable import Engine

@Suite struct KeyTableTests {
    @Test(arguments: [false, true])
    func `a table grows early only if one of its regions is overfull`(isClustered: Bool) {
        let slotCount = 1 << 13
        var table = KeyTable(payloadWordCount: 1, hasAddress: false, slotCount: slotCount, isDense: true)
        let keys = (UInt64(1)...).lazy.map { KeyWords(a: $0, b: 1) }
        let chosen = keys.filter { !isClustered || Int($0.slotHash % UInt64(slotCount)) < slotCount / 4 }
        for key in chosen.prefix(slotCount * 3 / 8) { _ = unsafe table.payload(of: key) }
        let before = table.bytes

        table.growIfClustered(at: UInt64(slotCount / 8))

        let after = table.bytes
        #expect(after == (isClustered ? 2 * before : before))
    }

    /// A uniform hash function needs about 2.1 probes per key at this load.
    @Test(arguments: [1, 10, 256, 1_000, 1 << 32] as [Int64], [256, 2_048, 16_384])
    func `evenly spaced integers need few probes`(step: Int64, slotCount: Int) {
        let keyCount = slotCount * 11 / 16
        var isUsed = [Bool](repeating: false, count: slotCount)
        var probeCount = keyCount
        for number in 0..<Int64(keyCount) {
            var slot = Int(KeyWords(integer: 1_000 + number * step).slotHash % UInt64(slotCount))
            while isUsed[slot] { (slot, probeCount) = ((slot + 1) % slotCount, probeCount + 1) }
            isUsed[slot] = true
        }

        #expect(probeCount < 4 * keyCount)
    }

    /// Starts with the smallest table, so that it grows several times.
    @Test(arguments: 0..<UInt64(10))
    func `payloads of short keys match a dictionary as the table grows`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let memory = KeyMemory()
        var table = KeyTable(payloadWordCount: 2, hasAddress: false, slotCount: 4, isDense: seed % 2 == 1)
        var model: [TestKey: UInt64] = [:]
        for _ in 0..<4_000 {
            let key = Self.shortKey(random.next(in: 0..<1_500))
            let words = unsafe memory.words(of: key).words
            let payload = unsafe table.payload(of: words)
            let delta = UInt64(random.next(in: 1..<100))
            #expect(unsafe (payload[0] == 0) == (model[key] == nil), "replay with seed \(seed)")
            unsafe payload[0] += delta
            unsafe payload[1] = unsafe payload[0] ^ 7
            model[key, default: 0] += delta
        }

        let found = Self.contents(of: table)

        #expect(table.count == model.count, "replay with seed \(seed)")
        #expect(found.count == model.count, "replay with seed \(seed)")
        for (key, sum) in model {
            let words = unsafe memory.words(of: key).words
            #expect(found[Words(words)] == [sum, sum ^ 7], "replay with seed \(seed)")
        }
    }

    @Test(arguments: 0..<UInt64(10))
    func `payloads of long keys match a dictionary as the table grows`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let memory = KeyMemory()
        var table = KeyTable(payloadWordCount: 1, hasAddress: true, slotCount: 4, isDense: seed % 2 == 1)
        var model: [TestKey: UInt64] = [:]
        for _ in 0..<3_000 {
            let key = Self.longKey(random.next(in: 0..<900))
            let (words, long) = unsafe memory.words(of: key)
            guard let bytes = unsafe long else {
                Issue.record("a long key has an address")
                return
            }
            let slot = unsafe table.longSlot(of: words, bytes: bytes)
            #expect(unsafe (slot[2] == 0) == (model[key] == nil), "replay with seed \(seed)")
            if unsafe slot[2] == 0 { unsafe slot[2] = UInt64(UInt(bitPattern: bytes)) }
            unsafe slot[3] += 1
            model[key, default: 0] += 1
        }

        var found: [[UInt8]: UInt64] = [:]
        unsafe table.forEachSlot { slot in
            let key = unsafe KeyWords(a: slot[0], b: slot[1])
            let bytes = unsafe UnsafeRawPointer(bitPattern: UInt(slot[2]))
            found[unsafe Array(UnsafeRawBufferPointer(start: bytes, count: key.count))] = unsafe slot[3]
        }

        #expect(table.count == model.count, "replay with seed \(seed)")
        #expect(found == Dictionary(uniqueKeysWithValues: model.map { ($0.key.bytes, $0.value) }))
    }

    @Test func `long keys with equal words are distinguished by their bytes`() {
        let memory = KeyMemory()
        var table = KeyTable(payloadWordCount: 1, hasAddress: true)
        // Simulate a hash collision, because finding a real one would take too long.
        let words = KeyWords(a: 1, b: UInt64(20) | UInt64(KeyKind.longText) << 56)
        let keys = (0..<5).map { Array(repeating: 120, count: 19) + [UInt8($0)] }

        for (number, key) in keys.enumerated() {
            let bytes = unsafe memory.copy(key)
            let slot = unsafe table.longSlot(of: words, bytes: bytes)
            unsafe slot[2] = UInt64(UInt(bitPattern: bytes))
            unsafe slot[3] = UInt64(number + 100)
        }

        #expect(table.count == 5)
        for (number, key) in keys.enumerated() {
            let bytes = unsafe memory.copy(key)
            #expect(unsafe table.longSlot(of: words, bytes: bytes)[3] == UInt64(number + 100))
        }
        #expect(table.count == 5)
    }

    @Test func `a table with reserved capacity does not grow while that many keys are added`() {
        for reserved in [1, 2, 500, 512, 5_000] {
            let memory = KeyMemory()
            var table = KeyTable(payloadWordCount: 1, hasAddress: false, slotCount: 4)
            let first = unsafe memory.words(of: Self.shortKey(0)).words
            unsafe table.payload(of: first)[0] = 7
            table.reserve(reserved)
            let bytes = table.bytes
            for number in 1...reserved {
                let words = unsafe memory.words(of: Self.shortKey(number)).words
                unsafe table.payload(of: words)[0] += 1
            }

            #expect(table.bytes == bytes, "\(reserved) keys")
            #expect(table.count <= reserved + 1)
            #expect(unsafe table.payload(of: first)[0] == 7)
        }
    }

    @Test func `a cleared table behaves like a new one`() {
        let memory = KeyMemory()
        var table = KeyTable(payloadWordCount: 1, hasAddress: false)
        let bytes = table.bytes
        for number in 0..<5_000 {
            let words = unsafe memory.words(of: Self.shortKey(number)).words
            unsafe table.payload(of: words)[0] = 1
        }
        #expect(table.bytes > bytes)

        table.removeAll()

        let words = unsafe memory.words(of: Self.shortKey(3)).words
        #expect(table.count == 0)
        #expect(table.bytes == bytes)
        #expect(unsafe table.payload(of: words)[0] == 0)
    }

    // MARK: Keys

    /// The key words of a slot, in hashable form.
    private struct Words: Hashable {
        let a: UInt64
        let b: UInt64

        init(_ key: KeyWords) {
            self.a = key.a
            self.b = key.b
        }
    }

    private static func contents(of table: borrowing KeyTable) -> [Words: [UInt64]] {
        var found: [Words: [UInt64]] = [:]
        unsafe table.forEachSlot { slot in
            let key = unsafe KeyWords(a: slot[0], b: slot[1])
            found[Words(key)] = unsafe [slot[2], slot[3]]
        }
        return found
    }

    private static func shortKey(_ number: Int) -> TestKey {
        switch number % 3 {
        case 0: .text(Array("\(number)".utf8))
        case 1: .text(Array("key number \(number)".utf8))
        default: .integer(Int64(number))
        }
    }

    private static func longKey(_ number: Int) -> TestKey {
        switch number % 3 {
        case 0: .text(Array("a key that has many bytes \(number)".utf8))
        case 1: .text(Array("\(number)".utf8) + Array(repeating: 120, count: 16 + number % 60))
        default: .list([.integer(Int64(number)), .text(Array("member".utf8))])
        }
    }
}
