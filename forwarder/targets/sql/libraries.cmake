pkg_check_modules(postgres REQUIRED IMPORTED_TARGET libpq)
pkg_check_modules(mysql REQUIRED IMPORTED_TARGET libmariadb)
target_link_libraries(holdfast_forwarder PRIVATE PkgConfig::postgres PkgConfig::mysql)
