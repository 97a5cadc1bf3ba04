internal import JobPlan

/// The classification of a CSV cell's text, which is used to infer the type of its column.
package struct CellClass: Hashable, Sendable {
    /// The notation that the cell uses.
    package enum Form: UInt8, CaseIterable {
        case text
        case boolean
        /// An integer such as `1250`.
        case integer
        /// An integer beyond 2⁵³, which a float would round.
        case largeInteger
        /// A number with an exponent, such as `1e5`.
        case exponent
        /// A number with a decimal point, such as `1.5` or `1,234.5`.
        case pointFraction
        /// An integer with commas as thousands separators, such as `1,234,567`.
        case pointInteger
        /// A number with a decimal comma, such as `1,5` or `1.234,5`.
        case commaFraction
        /// An integer with points as thousands separators, such as `1.234.567`.
        case commaInteger
        /// An integer grouped with spaces or apostrophes, such as `1 234` or `1'234`.
        case spacedInteger
        /// A number such as `1.234`, in which the point could be a decimal or a thousands separator.
        case ambiguousPoint
        /// An ambiguous number such as `1.250`, whose trailing zero suggests a thousands separator, because software
        /// normally omits trailing zeros from fractions.
        case ambiguousPaddedPoint
        /// A number such as `1,234`, in which the comma could be a decimal or a thousands separator.
        case ambiguousComma
        /// A ``commaFraction`` such as `2,5`, which could also be a list of two numbers.
        case commaPair
        /// An ``ambiguousComma`` such as `101,205`, which could also be a list of two numbers of the same length.
        case commaTriples
    }

    /// The kind of information that would be lost if the cell were read as a number.
    package enum Loss: UInt8, CaseIterable {
        case nothing
        /// A leading zero or plus sign would be lost, as in postal codes and telephone numbers.
        case prefix
        case digits
    }

    package let form: Form
    package let loss: Loss

    init(_ form: Form, _ loss: Loss = .nothing) {
        self.form = form
        self.loss = loss
    }

    /// Classifies a cell that has no surrounding blanks, or returns nil if it represents a missing value.
    package init?(_ text: Bytes) {
        guard text.count > 0 else { return nil }
        let start = text[0] == UInt8(ascii: "-") || text[0] == UInt8(ascii: "+") ? 1 : 0
        guard start < text.count, Self.beginsNumber(text[start]) else {
            if text.isMissingValue { return nil }
            self.init(text.booleanWord == nil ? .text : .boolean)
            return
        }
        let form =
            Self.simpleForm(of: text, from: start) ?? Self.listForm(of: text, from: start, Self.markedForm(of: text))
        self.init(form, form == .text ? .nothing : Self.loss(of: text, form))
    }

    /// Whether the cell is a valid number in at least one number format.
    package var isNumeric: Bool { self.form != .text && self.form != .boolean }

    /// Returns the type of the cell under the given number format, ignoring any loss of information.
    func type(in style: CSVNumberStyle) -> CSVCellType {
        switch (self.form, style) {
        case (.commaTriples, .point): .integer
        case (.commaPair, .comma), (.commaTriples, .comma): .float
        case (.boolean, _): .boolean
        case (.integer, _), (.largeInteger, _), (.pointInteger, .point), (.commaInteger, .comma): .integer
        case (.spacedInteger, .point), (.spacedInteger, .comma), (.spacedInteger, .unclear): .integer
        case (.ambiguousPoint, .comma), (.ambiguousPaddedPoint, .comma), (.ambiguousComma, .point): .integer
        case (.exponent, _), (.commaFraction, .comma), (.ambiguousComma, .comma): .float
        case (.pointFraction, .plain), (.ambiguousPoint, .plain), (.ambiguousPaddedPoint, .plain): .float
        case (.pointFraction, .point), (.ambiguousPoint, .point), (.ambiguousPaddedPoint, .point): .float
        default: .string
        }
    }

    /// The number format that the cell requires, or nil if it does not require a particular one.
    var requiredStyle: CSVNumberStyle? {
        switch self.form {
        case .pointFraction, .pointInteger: .point
        case .commaFraction, .commaPair, .commaInteger: .comma
        default: nil
        }
    }

    var hasAmbiguousPoint: Bool { self.form == .ambiguousPoint || self.form == .ambiguousPaddedPoint }

    // MARK: Forms

    private static func beginsNumber(_ byte: UInt8) -> Bool {
        byte &- UInt8(ascii: "0") < 10 || byte == UInt8(ascii: ".") || byte == UInt8(ascii: ",")
    }

    /// Recognises the most common numbers, which consist of digits and at most one decimal point.
    private static func simpleForm(of text: Bytes, from start: Int) -> Form? {
        let point = Self.endOfDigits(in: text, from: start)
        guard point < text.count else {
            guard point - start > Self.exactDigitLimit else { return .integer }
            return NumberText.integer(of: text).map { $0.magnitude <= 1 << 53 } == true ? .integer : .largeInteger
        }
        guard point > start, text[point] == UInt8(ascii: "."), point + 1 < text.count,
            Self.endOfDigits(in: text, from: point + 1) == text.count
        else { return nil }
        guard text.count - point == 4, point - start <= 3, text[start] != UInt8(ascii: "0") else {
            return .pointFraction
        }
        return text[text.count - 1] == UInt8(ascii: "0") ? .ambiguousPaddedPoint : .ambiguousPoint
    }

    /// Refines the form of a number that consists of two integers around a comma.
    private static func listForm(of text: Bytes, from start: Int, _ form: Form) -> Form {
        guard form == .commaFraction || form == .ambiguousComma else { return form }
        let comma: Int = Self.endOfDigits(in: text, from: start)
        guard comma > start, comma + 1 < text.count, text[comma] == UInt8(ascii: ","),
            Self.endOfDigits(in: text, from: comma + 1) == text.count,
            !text.slice(comma + 1, text.count).hasCodePrefix
        else { return form }
        return form == .commaFraction ? .commaPair : comma == 3 && start == 0 ? .commaTriples : form
    }

    private static func endOfDigits(in text: Bytes, from start: Int) -> Int {
        var index = start
        while index < text.count, text[index] &- UInt8(ascii: "0") < 10 { index &+= 1 }
        return index
    }

    private static func markedForm(of text: Bytes) -> Form {
        switch (CSVNumberStyle.point.float(of: text) != nil, CSVNumberStyle.comma.float(of: text) != nil) {
        case (false, false): return .text
        case (true, false): return CSVNumberStyle.point.integer(of: text) == nil ? .pointFraction : .pointInteger
        case (false, true): return CSVNumberStyle.comma.integer(of: text) == nil ? .commaFraction : .commaInteger
        case (true, true):
            let isWhole = CSVNumberStyle.point.integer(of: text) != nil
            if text.contains(UInt8(ascii: ",")) { return isWhole ? .ambiguousComma : .commaFraction }
            // A number with an exponent has no thousands separators.
            if text.contains(UInt8(ascii: ".")) { return .pointFraction }
            if isWhole { return .spacedInteger }
            return NumberText.float(of: text) == nil ? .text : .exponent
        }
    }

    // MARK: Information loss

    /// The number of significant digits that a float always preserves.
    static let exactDigitLimit = 15

    /// The maximum number of significant digits that software normally prints for a float.
    ///
    /// NumPy prints two more digits in exponent notation.
    private static let printedDigitLimit = 17

    /// The number of integer digits above which a float can no longer represent the last fractional digits.
    private static let wholeDigitLimit = 13

    private static func loss(of text: Bytes, _ form: Form) -> Loss {
        if text.hasCodePrefix { return .prefix }
        guard text.count > Self.exactDigitLimit else { return .nothing }
        switch form {
        case .integer, .largeInteger:
            let digitCount = text.count - (text[0] == UInt8(ascii: "-") ? 1 : 0)
            return digitCount > LongInteger.summandDigitLimit ? .digits : .nothing
        default: return Self.fitsFloat(text, form) ? .nothing : .digits
        }
    }

    private static func fitsFloat(_ text: Bytes, _ form: Form) -> Bool {
        let separator = UInt8(ascii: CellClass(form).requiredStyle == .comma ? "," : ".")
        var (digitCount, significantCount, wholeCount) = (0, 0, 0)
        var isFraction = false
        for index in 0..<text.count {
            let byte = text[index]
            if byte | 0x20 == UInt8(ascii: "e") { return significantCount <= Self.printedDigitLimit + 2 }
            if byte == separator { isFraction = true }
            guard byte &- UInt8(ascii: "0") < 10, digitCount > 0 || byte != UInt8(ascii: "0") else { continue }
            digitCount += 1
            if !isFraction { wholeCount += 1 }
            if byte != UInt8(ascii: "0") || !isFraction { significantCount = digitCount }
        }
        return significantCount <= (wholeCount > Self.wholeDigitLimit ? Self.exactDigitLimit : Self.printedDigitLimit)
    }
}

extension Bytes {
    /// The strings that databases, R and Python write for a missing number.
    private static let missingWords = ["null", "\\n", "na", "n/a", "#n/a", "nan", "none", "nil"].map { Self.packed($0) }
    private static let (trueWord, falseWord) = (Self.packed("true"), Self.packed("false"))

    package var isMissingValue: Bool { self.count <= 4 && Self.missingWords.contains(self.packedLowercase) }

    var booleanWord: Bool? {
        guard self.count <= 5 else { return nil }
        let word = self.packedLowercase
        return word == Self.trueWord ? true : word == Self.falseWord ? false : nil
    }

    /// Whether a non-empty cell starts with a plus sign, or with a zero followed by another digit.
    package var hasCodePrefix: Bool {
        if self[0] == UInt8(ascii: "+") { return true }
        let first = self[0] == UInt8(ascii: "-") ? 1 : 0
        return first + 1 < self.count && self[first] == UInt8(ascii: "0") && self[first + 1] &- UInt8(ascii: "0") < 10
    }

    /// The text (at most seven bytes), lowercased and packed into an integer so that it can be compared without
    /// allocating.
    private var packedLowercase: UInt64 {
        var word: UInt64 = 1
        for index in 0..<self.count {
            let byte = self[index]
            word = word << 8 | UInt64(byte &- UInt8(ascii: "A") < 26 ? byte | 0x20 : byte)
        }
        return word
    }

    private static func packed(_ word: String) -> UInt64 { word.utf8.reduce(1) { $0 << 8 | UInt64($1) } }
}
