pkg_check_modules(mysql REQUIRED IMPORTED_TARGET libmariadb)
target_link_libraries(holdfast_forwarder PRIVATE PkgConfig::mysql)
