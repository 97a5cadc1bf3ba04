import Encodings
import FluentSyntax
import Foundation

/// The standard library's functions of numbers and text.
extension BuiltinCall {
    func realResult() throws(EvaluationError) -> Double {
        let x: Double = try self.number(self[0]).double
        func require(_ isValid: Bool, _ domain: String) throws(EvaluationError) {
            if !isValid, !x.isNaN { throw self.invalid("the number must be \(domain)") }
        }
        switch self.builtin {
        case .logarithm, .decimalLogarithm: try require(x > 0, "positive")
        case .sine, .cosine, .tangent: try require(x.isFinite, "finite")
        case .arcSine, .arcCosine: try require(abs(x) <= 1, "between -1 and 1")
        default: break
        }
        return switch self.builtin {
        case .logarithm: log(x)
        case .decimalLogarithm: log10(x)
        case .exponential: exp(x)
        case .sine: sin(x)
        case .cosine: cos(x)
        case .tangent: tan(x)
        case .arcSine: asin(x)
        case .arcCosine: acos(x)
        case .arcTangent: atan(x)
        default: atan2(x, try self.number(self[1]).double)
        }
    }

    func bitsResult() throws(EvaluationError) -> Int64 {
        var integers: [Int64] = []
        for index in 0..<self.count { integers.append(try self.integer(index)) }
        switch self.builtin {
        case .bitAnd: return integers.reduce(-1, &)
        case .bitOr: return integers.reduce(0, |)
        case .bitXor: return integers.reduce(0, ^)
        case .bitNot: return -1 &- integers[0]
        default: break
        }
        guard (0...63).contains(integers[1]) else { throw self.invalid("the count must be between 0 and 63") }
        if self.builtin == .shiftLeft { return integers[0] << integers[1] }
        if self.builtin == .shiftRight { return integers[0] >> integers[1] }
        return Int64(truncatingIfNeeded: UInt64(truncatingIfNeeded: integers[0]) >> integers[1])
    }

    func randomResult() throws(EvaluationError) -> ReferenceValue {
        var bits: UInt64 = try self.key(self[0]).printed.bytes.reduce(0xCBF2_9CE4_8422_2325) {
            ($0 ^ UInt64($1)) &* 0x100_0000_01B3
        }
        bits &+= 0x9E37_79B9_7F4A_7C15
        bits = (bits ^ bits >> 30) &* 0xBF58_476D_1CE4_E5B9
        bits = (bits ^ bits >> 27) &* 0x94D0_49BB_1331_11EB
        bits ^= bits >> 31
        guard self.builtin == .randomInteger else { return .float(Double(bits >> 11) / 9_007_199_254_740_992) }
        let limit: Int64 = try self.integer(1)
        guard limit > 0 else { throw self.invalid("the limit must be positive") }
        return .integer(Int64((UInt128(bits) * UInt128(limit)) >> 64))
    }

    func spreadResult() throws(EvaluationError) -> ReferenceValue {
        let numbers = try self.numbers(try self.elements(0).present)
        let integers: [Int128?] = numbers.map { number in
            switch number {
            case .integer(let integer): Int128(integer)
            case .longInteger(let digits): digits.count < 38 ? Int128(digits) : nil
            case .float: nil
            }
        }
        let values: [Double] = zip(numbers, integers).map { number, own in
            guard let own, let first = integers[0] else { return number.double - numbers[0].double }
            return Double(own - first)
        }
        var (mean, squares): (Double, Double) = (0, 0)
        for (index, value) in values.enumerated() {
            let earlier: Double = mean
            mean += (value - earlier) / Double(index + 1)
            squares += (value - earlier) * (value - mean)
        }
        let variance: Double = squares / Double(values.count - 1)
        return values.count < 2 ? .nil : .float(self.builtin == .variance ? variance : variance.squareRoot())
    }

    func paddedText() throws(EvaluationError) -> Text {
        let (text, width): (Text, Int64) = (try self.text(0), try self.integer(1))
        let units: [Text] = try (self.count == 3 ? self.text(2) : Text(" ")).units
        guard !units.isEmpty else { throw self.invalid("the padding must not be empty") }
        guard width < 1 << 16 else { throw self.error(.memoryLimit(bytes: 1 << 16)) }
        let padding: [Text] = (0..<max(max(Int(width), 0) - text.units.count, 0)).map { units[$0 % units.count] }
        return Text(joining: self.builtin == .padLeft ? padding + [text] : [text] + padding)
    }

    /// Encodes or decodes text with the product's encoders, which `test_standard_library.py` compares with Python's.
    func codedText() throws(EvaluationError) -> Text {
        let bytes: [UInt8] = try self.text(0).bytes
        var output: [UInt8] = []
        switch self.builtin {
        case .base64Encode: return Text(Data(bytes).base64EncodedString())
        case .base64Decode:
            if let problem = Base64.decode(bytes, to: { output.append($0) }) { throw self.invalid(problem.rawValue) }
        case .urlEncode: PercentEncoding.encode(bytes) { output.append($0) }
        case .urlDecode:
            guard PercentEncoding.decode(bytes, plusIsSpace: true, to: { output.append($0) }) else {
                throw self.invalid("a % must be followed by two hexadecimal digits")
            }
        default:
            output = [UInt8](repeating: 0, count: Digest.bytesLimit)
            let digest: Digest = self.builtin == .md5 ? .md5 : .sha256
            let count: Int = unsafe digest.write(of: bytes + [0], count: bytes.count, to: &output)
            return Text(output.prefix(count).map { String(String(Int($0) + 256, radix: 16).dropFirst()) }.joined())
        }
        return Text(bytes: output)
    }

    func urlResult() throws(EvaluationError) -> ReferenceValue {
        let text: Text = try self.text(0)
        let url: URLParts = unsafe text.bytes.withUnsafeBytes { unsafe URLParts($0) }
        func part(_ range: Range<Int>?) -> ReferenceValue { range.map { .string(text.slice($0)) } ?? .nil }
        func decoded(_ bytes: ArraySlice<UInt8>) -> ReferenceValue {
            .string(Text(bytes: PercentEncoding.decoded(bytes, plusIsSpace: true) ?? Array(bytes)))
        }
        var (port, parameters): (ReferenceValue, [ReferenceEntry]) = (.nil, [])
        if let digits = url.port.map({ text.slice($0).string }), !digits.isEmpty {
            guard digits.first?.isNumber == true, let number = UInt16(digits) else {
                throw self.invalid("the port must be between 0 and 65535")
            }
            port = .integer(Int64(number))
        }
        for pair in text.bytes[url.query ?? 0..<0].split(separator: UInt8(ascii: "&")) {
            let name: ArraySlice<UInt8> = pair.prefix { $0 != UInt8(ascii: "=") }
            guard !name.isEmpty, parameters[decoded(name)] == nil else { continue }
            parameters.store(decoded(pair.dropFirst(name.count + 1)), at: decoded(name))
        }
        var entries: [ReferenceEntry] = []
        let fields: KeyValuePairs<String, ReferenceValue> = [
            "scheme": part(url.scheme), "user": part(url.user), "host": part(url.host), "port": port,
            "path": part(url.path), "query": part(url.query), "fragment": part(url.fragment),
            "params": .map(parameters),
        ]
        for (name, value) in fields { entries.store(value, at: .keyword(Text(name))) }
        return .map(entries)
    }
}
