internal import Calendars
internal import Columns

/// The positions of the fields of a pattern that has only a date, a time and separators.
///
/// It reads text in which every field has all of its digits, and leaves any other text to the general parser.
struct FixedDateLayout: Sendable {
    private static let parts: [DatePart] = [.year, .month, .day, .hour, .minute, .second]

    /// For each byte of the text, the separator, or the index of its field among ``parts``, which is below 6.
    private var places: InlineArray<32, UInt8> = .init(repeating: 0)
    private var count: Int = 0

    /// The offset of each field, or -1 if the pattern lacks it.
    private var starts: InlineArray<6, Int> = .init(repeating: -1)

    init?(_ items: [DateFormat.Item]) {
        for item in items {
            var (place, width): (UInt8, Int) = (0, 1)
            switch item.kind {
            case .byte(let byte) where "-/.:, T_".utf8.contains(byte): place = byte
            case .number(.part(let part), let digits) where item.ordinal == nil && digits == (part == .year ? 4 : 2):
                guard let index = Self.parts.firstIndex(of: part), self.starts[index] < 0 else { return nil }
                (self.starts[index], place, width) = (self.count, UInt8(index), digits)
            default: return nil
            }
            // The general parser trims the text, and skips several spaces at once.
            if place == UInt8(ascii: " "), self.count == 0 || self.places[self.count - 1] == place { return nil }
            guard self.count + width <= self.places.count else { return nil }
            for offset in 0..<width { self.places[self.count + offset] = place }
            self.count += width
        }
        guard (0..<3).allSatisfy({ self.starts[$0] >= 0 }), self.places[self.count - 1] < 6 else { return nil }
    }

    @inline(__always)
    func read(_ text: Bytes) -> (days: Int64, time: Int64)? {
        guard text.count == self.count else { return nil }
        var isValid: Bool = true
        for offset in 0..<text.count {
            let (place, byte): (UInt8, UInt8) = (self.places[offset], text[offset])
            if place < 6 ? byte &- 48 > 9 : byte != place { isValid = false }
        }
        func pair(at start: Int) -> Int64 {
            start < 0 ? 0 : Int64(text[start] & 15) &* 10 &+ Int64(text[start &+ 1] & 15)
        }
        let year: Int64 = pair(at: self.starts[0]) &* 100 &+ pair(at: self.starts[0] &+ 2)
        let date = CivilDate(year: year, month: pair(at: self.starts[1]), day: pair(at: self.starts[2]))
        let (hour, minute, second) = (pair(at: self.starts[3]), pair(at: self.starts[4]), pair(at: self.starts[5]))
        guard isValid, year != 0, date.isValid, hour < 24, minute < 60, second < 60 else { return nil }
        return (date.days, ((hour &* 60 &+ minute) &* 60 &+ second) &* 1_000_000)
    }
}
