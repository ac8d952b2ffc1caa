pkg_check_modules(zstd REQUIRED IMPORTED_TARGET libzstd)
target_link_libraries(holdfast_spool PRIVATE PkgConfig::zstd)
