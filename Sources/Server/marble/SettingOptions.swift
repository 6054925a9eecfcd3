import ArgumentParser
import MarbleServer

/// Options that are a node's settings have their names and texts.
extension Option {
    init<Argument: ExpressibleByArgument>(_ setting: NodeSetting) where Value == Argument? {
        self.init(
            name: .customLong(setting.flagName),
            help: ArgumentHelp(setting.help, valueName: setting.declaration.placeholder))
    }
}

extension Flag where Value == Bool? {
    init(_ setting: NodeSetting) {
        self.init(
            name: .customLong(setting.flagName), inversion: .prefixedNo,
            help: ArgumentHelp(setting.help))
    }
}
