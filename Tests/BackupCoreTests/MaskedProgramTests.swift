import BackupCore
import Testing

@Suite struct MaskedProgramTests {
    @Test(arguments: [
        "(f :password\n \"x\nXYZ\")", #"(define api-token "a\"XYZ")"#, #"(let ((secret "XYZ")) 1)"#,
        #"{"sasl.password" "XYZ"}"#, #"(f "postgresql://u:XYZ@h/d")"#, #"(param "password" "XYZ")"#,
    ])
    func `a secret literal is masked`(text: String) {
        let masked = MaskedProgram(Array(text.utf8))

        #expect(masked.isChanged && !masked.bytes.contains(UInt8(ascii: "Y")))
    }

    @Test(arguments: [
        #"(split token " ")"#, #"(f :password (param "p"))"#, #"(f "tokens/a" "b")"#, #"(f :token "")"#,
        "; :password \"XYZ\n(f \"a\")",
    ])
    func `a program without secret literals can still run`(text: String) {
        let masked = MaskedProgram(Array(text.utf8))

        #expect(!masked.isChanged && !masked.bytes.contains(UInt8(ascii: "Y")))
    }
}
