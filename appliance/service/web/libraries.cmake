# The CMake package of prometheus-cpp also requires its HTTP server, which holdfast does not use.
pkg_check_modules(prometheus REQUIRED IMPORTED_TARGET prometheus-cpp-core)
target_link_libraries(holdfast_appliance PRIVATE PkgConfig::prometheus)
