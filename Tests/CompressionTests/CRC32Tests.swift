import Compression
import Testing

@Suite struct CRC32Tests {
    @Test func `the checksum of the digits matches the standard check value`() {
        let digits = Array("123456789".utf8)

        #expect(unsafe digits.withUnsafeBytes { unsafe CRC32.checksum($0) } == 0xCBF4_3926)
    }

    @Test func `a checksum can continue from a previous one`() {
        let (first, second) = (Array("1234".utf8), Array("56789".utf8))
        let former = unsafe first.withUnsafeBytes { unsafe CRC32.checksum($0) }

        #expect(unsafe second.withUnsafeBytes { unsafe CRC32.checksum($0, after: former) } == 0xCBF4_3926)
    }

    @Test func `empty input leaves the checksum unchanged`() {
        #expect(unsafe CRC32.checksum(UnsafeRawBufferPointer(start: nil, count: 0), after: 7) == 7)
    }
}
