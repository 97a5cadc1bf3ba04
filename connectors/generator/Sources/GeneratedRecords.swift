internal import CoreTypes

/// The kind of record to generate.
enum GeneratedKind: String, CaseIterable, Sendable {
    /// JSON events of a web shop, one per line.
    case events
    /// Lines of words with a skewed frequency distribution.
    case words
}

/// A deterministic record generator.
///
/// Each record depends only on its number and the seed, and is the same on every machine.
struct GeneratedRecords: Hashable, Sendable {
    /// The time of record 0: 2024-01-01T00:00:00Z.
    private static let firstTime: Int64 = 1_704_067_200_000

    private static let actions = ["view", "search", "click", "cart", "buy"]
    private static let countries = ["DE", "FR", "IT", "JP", "BR", "US", "IN", "KE"]

    let kind: GeneratedKind
    let seed: UInt64

    /// The number of distinct users or words.
    let keyCount: Int

    /// Appends record `number` and a newline.
    func append(_ number: Int64, to line: inout [UInt8]) {
        // Multiplying by an odd number gives each record a distinct seed.
        var random = SplitMix64(seed: self.seed ^ (UInt64(bitPattern: number) &* 0xD134_2543_DE82_EF95))
        switch self.kind {
        case .events: self.appendEvent(number, &random, to: &line)
        case .words: self.appendWords(&random, to: &line)
        }
        line.append(UInt8(ascii: "\n"))
    }

    private func appendEvent(_ number: Int64, _ random: inout SplitMix64, to line: inout [UInt8]) {
        let user = self.skewed(&random)
        let action = Self.actions[random.next(in: 0..<Self.actions.count)]
        let country = Self.countries[random.next(in: 0..<Self.countries.count)]
        let cents = random.next(in: 0..<20_000)
        line.append(contentsOf: #"{"id":"#.utf8)
        line.append(contentsOf: String(number).utf8)
        line.append(contentsOf: #","time":"#.utf8)
        line.append(contentsOf: String(Self.firstTime + number * 10 + Int64(random.next(in: 0..<10))).utf8)
        line.append(contentsOf: #","user":"u"#.utf8)
        line.append(contentsOf: String(user).utf8)
        line.append(contentsOf: #"","action":""#.utf8)
        line.append(contentsOf: action.utf8)
        line.append(contentsOf: #"","country":""#.utf8)
        line.append(contentsOf: country.utf8)
        line.append(contentsOf: #"","amount":"#.utf8)
        line.append(contentsOf: "\(cents / 100).\(cents % 100 / 10)\(cents % 10)".utf8)
        line.append(contentsOf: #"}"#.utf8)
    }

    private func appendWords(_ random: inout SplitMix64, to line: inout [UInt8]) {
        for index in 0..<random.next(in: 1..<16) {
            if index > 0 { line.append(UInt8(ascii: " ")) }
            Self.appendWord(self.skewed(&random), to: &line)
        }
    }

    /// Returns a random key, numbered from 0.
    ///
    /// Key k is about 1 / (k + 1) times as frequent as key 0.
    ///
    /// It picks a power of two uniformly, and then a key between that power and the next. This approximates Zipf's law
    /// in steps, using integer arithmetic that is the same on every machine.
    private func skewed(_ random: inout SplitMix64) -> Int {
        let low = 1 << random.next(in: 0..<Int.bitWidth - self.keyCount.leadingZeroBitCount)
        return random.next(in: low..<min(low * 2, self.keyCount + 1)) - 1
    }

    /// Appends the word for a number, with one consonant-vowel syllable for each base-70 digit.
    private static func appendWord(_ number: Int, to line: inout [UInt8]) {
        let consonants = Array("bdfghklmnprstv".utf8)
        let vowels = Array("aeiou".utf8)
        let syllableCount = consonants.count * vowels.count
        var rest = number
        while true {
            line.append(consonants[rest % consonants.count])
            line.append(vowels[rest / consonants.count % vowels.count])
            rest /= syllableCount
            if rest == 0 { return }
            // Without the decrement, "ba" would act as a leading zero and never end a longer word.
            rest -= 1
        }
    }
}
