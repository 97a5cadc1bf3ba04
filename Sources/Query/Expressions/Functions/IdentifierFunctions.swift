internal import Columns
internal import Encodings
internal import SimulationSwitch

/// The functions that compute digests and unique identifiers.
enum IdentifierFunctions {
    static let all: [ScalarFunction] =
        Digest.allCases.flatMap { (algorithm: Digest) -> [ScalarFunction] in
            // As in PostgreSQL, the SHA-256 digest of bytes is binary, and their MD5 digest is text.
            let binaryResult: SQLType = algorithm == .sha256 ? .bytea : .text
            return [Self.digest(algorithm, of: .text, as: .text), Self.digest(algorithm, of: .bytea, as: binaryResult)]
        } + [ScalarFunction("gen_random_uuid", [], .text, [.volatile], .text(Self.uuid))]

    private static func digest(_ algorithm: Digest, of input: SQLType, as result: SQLType) -> ScalarFunction {
        let isHexadecimal = result == .text
        let kernel = Kernel.batch { call in
            let buffer = Buffer(byteCount: Digest.bytesLimit)
            return call.run(
                .text { row, output in
                    let bytes: Bytes = row.text(0)
                    let digest = buffer.bytes[
                        0..<(unsafe algorithm.write(of: bytes.base, count: bytes.count, to: buffer.base))
                    ]
                    if isHexadecimal { output.append(hex: digest) } else { output.append(digest) }
                    return true
                }
            )
        }
        return ScalarFunction(algorithm.rawValue, [.type(input)], result, [], kernel)
    }

    /// Writes a random UUID, which is version 4 in RFC 9562.
    private static func uuid(_ row: Row, _ output: inout TextWriter) -> Bool? {
        let (pattern, digits) = (Bytes("xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx"), Bytes("0123456789abcdef"))
        var bits = UInt128(FixedEnvironment.nextSeed()) << 64 | UInt128(FixedEnvironment.nextSeed())
        for index in 0..<pattern.count {
            switch Unicode.Scalar(pattern[index]) {
            case "x": output.append(byte: digits[Int(bits & 15)])
            case "y": output.append(byte: digits[Int(bits & 3) + 8])
            default:
                output.append(byte: pattern[index])
                continue
            }
            bits >>= 4
        }
        return true
    }
}
