internal import Foundation

extension Encodable {
    /// With sorted keys. Only for values without infinite numbers.
    package var jsonText: String {
        let encoder: JSONEncoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return String(decoding: (try? encoder.encode(self)) ?? Data(), as: UTF8.self)
    }
}

extension Decodable {
    package init?(jsonText: String) {
        guard let value = try? JSONDecoder().decode(Self.self, from: Data(jsonText.utf8)) else {
            return nil
        }
        self = value
    }
}
