"""A Modbus TCP device on loopback. Its holding register 0 is 2300 + N at the N-th read, so a lost reading shows."""

# mypy: disable-error-code="import"
import itertools

from pymodbus.datastore import ModbusSequentialDataBlock, ModbusServerContext, ModbusSlaveContext
from pymodbus.server import StartTcpServer

readings = itertools.count(2301)
registers = ModbusSequentialDataBlock(0, [0, 0])
registers.getValues = lambda address, count: [next(readings)]
# pymodbus 3.9 ignores `hr` unless `di` is given too.
StartTcpServer(ModbusServerContext(ModbusSlaveContext(di=registers, hr=registers)), address=("127.0.0.1", 502))
